"""Registers the URL scheme `waystation` with kombu, which has no entry points for transports.

The file _waystation_kombu.pth imports this module at each start of Python. To keep that fast, the module is outside
the package, and does nothing until the program imports kombu.transport.

PYTEST_DONT_REWRITE keeps pytest from warning that this module is imported before its plugins.
"""

import sys

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any


def register(kombu_transport: "Any") -> None:
    kombu_transport.TRANSPORT_ALIASES.setdefault("waystation", "waystation.celery:Transport")


class _Hook:
    """An import hook for sys.meta_path. It is both the finder and the loader of kombu.transport."""

    def __init__(self) -> None:
        self._searching = False

    def find_spec(self, name: str, path: "Any" = None, target: "Any" = None) -> "Any":
        if name != "kombu.transport" or self._searching:
            return None
        from importlib.util import find_spec

        self._searching = True
        try:
            spec: Any = find_spec(name)
        finally:
            self._searching = False
        if spec is not None:
            self._loader, spec.loader = spec.loader, self
        return spec

    def create_module(self, spec: "Any") -> "Any":
        return self._loader.create_module(spec)

    def exec_module(self, module: "Any") -> None:
        module.__loader__ = module.__spec__.loader = self._loader
        self._loader.exec_module(module)
        register(module)


sys.meta_path.insert(0, _Hook())
