"""The protocol's message classes. They are built from the protobuf descriptor that `make generate` writes.

Generated `_pb2` modules tie a package to one range of protobuf versions, and their global pool would clash with an
application that has compiled waystation.proto itself. A private pool has neither problem.
"""

import functools
from importlib import resources
from typing import Any

from google.protobuf import descriptor_pb2, descriptor_pool, duration_pb2, message_factory, timestamp_pb2
from google.protobuf.message import DecodeError as DecodeError

CONTENT_TYPE = "application/x-protobuf"

_pool: Any = descriptor_pool.DescriptorPool()
_pool.AddSerializedFile(duration_pb2.DESCRIPTOR.serialized_pb)
_pool.AddSerializedFile(timestamp_pb2.DESCRIPTOR.serialized_pb)
_pool.AddSerializedFile(resources.files(__package__).joinpath("_descriptor.binpb").read_bytes())


def message(name: str) -> Any:
    """Return the Python class for the named message in waystation.proto."""
    return message_factory.GetMessageClass(_pool.FindMessageTypeByName("waystation.v1." + name))


def columns(name: str, *paths: str) -> Any:
    """Return a class that decodes a message of waystation.proto into one list for each path, such as "a.b".

    Reading a field of each element of a repeated message is slow in Python. Here the repeated message is declared as a
    singular message with repeated fields. The parser then merges all elements, and collects each field in a list. An
    element adds nothing to the list if its field is absent, zero or empty.
    """
    field_type = descriptor_pb2.FieldDescriptorProto
    file = descriptor_pb2.FileDescriptorProto(name=name + ".columns", package="columns." + name, syntax="proto3")

    def declare(source: Any, paths: list[list[str]]) -> str:
        declared = file.message_type.add(name=source.name)
        for head in dict.fromkeys(path[0] for path in paths):
            original = source.fields_by_name[head]
            field = declared.field.add(name=head, number=original.number, label=field_type.LABEL_REPEATED)
            if inner := [path[1:] for path in paths if path[0] == head and path[1:]]:
                field.label, field.type = field_type.LABEL_OPTIONAL, field_type.TYPE_MESSAGE
                field.type_name = declare(original.message_type, inner)
            elif original.message_type:
                field.type = field_type.TYPE_BYTES
            else:
                field.type = field_type.TYPE_INT32 if original.enum_type else original.type
        return f".{file.package}.{source.name}"

    root = declare(message(name).DESCRIPTOR, [path.split(".") for path in paths])
    _pool.AddSerializedFile(file.SerializeToString())
    return message_factory.GetMessageClass(_pool.FindMessageTypeByName(root[1:]))


CodePacket = message("CodePacket")
Error = message("Error")
PublishStreamResponse = message("PublishStreamResponse")
WorkRequest = message("WorkRequest")
WorkResponse = message("WorkResponse")


@functools.lru_cache(1 << 14)
def varint(n: int) -> bytes:
    """Encode a number as a protobuf varint. Results are cached, because a lookup is several times faster."""
    encoded = bytearray()
    while n >= 0x80:
        encoded.append(n & 0x7F | 0x80)
        n >>= 7
    encoded.append(n)
    return bytes(encoded)
