"""The Python client's driver for key files and PEM files. Its commands are in systemtest/clients/files."""

import contextlib
import io
import logging
import sys
from pathlib import Path

from waystation import TLS, Client, InvalidArgumentError, WaystationError


def open_client(address: str, folder: Path) -> Client:
    tls = TLS(folder / "ca.pem", folder / "cert.pem", folder / "cert-key.pem")
    return Client(address, key_file=folder / "key", tls=tls)


def main() -> None:
    log, reported = io.StringIO(), 0
    logging.basicConfig(stream=log)
    for line in sys.stdin:
        command, *words = line.strip().split(" ", 2)
        if command == "open":
            try:
                relay, answer = open_client(words[0], Path(words[1])), "opened"
            except InvalidArgumentError:
                answer = "refused"
        else:
            with contextlib.suppress(WaystationError):
                relay.admin.list_groups()
            warnings = log.getvalue().count("previous key stays in use")
            answer, reported = "warned" if warnings > reported else "called", warnings
        sys.stdout.write(answer + "\n")
        sys.stdout.flush()


main()
