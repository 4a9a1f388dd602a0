"""The ``[[kubernetes]]`` settings, which select the workloads to monitor by namespace. No I/O."""

from collections.abc import Mapping
from fnmatch import fnmatchcase
from typing import Annotated, ClassVar, Literal

import msgspec

from engine.core.codec import digest_of, encode
from engine.integrations.kubernetes.binding import Kubernetes
from engine.integrations.kubernetes.label_selectors import matches, parse_selector
from engine.observe.fleet.manifest import WatchedNamespace

IGNORE_LABEL = "incident-commander/ignore"
"""A workload on which this label is ``true`` is never discovered."""
MAX_NAMESPACES = 100
"""Each namespace takes about twenty watches."""
Patterns = Annotated[
    tuple[Annotated[str, msgspec.Meta(max_length=1_000)], ...], msgspec.Meta(max_length=64)
]


class KubernetesConfig(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """Kubernetes namespaces whose new workloads are monitored and whose deleted ones are dropped."""

    platform: ClassVar[str] = "kubernetes"

    context: str
    """The name shown by ``kubectl config get-contexts``. Empty when running inside the cluster."""
    namespaces: Annotated[
        tuple[Annotated[str, msgspec.Meta(max_length=63)], ...],
        msgspec.Meta(min_length=1, max_length=MAX_NAMESPACES),
    ]
    """The namespaces to watch."""
    include: Patterns = ()
    """Label selectors, such as ``team=shop``. If there are any, a new workload must match one of them."""
    exclude: Patterns = ()
    """Label selectors. A workload that matches one of them is not added."""
    exclude_names: Patterns = ()
    """Names of workloads that are not added. ``*`` matches any text, as in ``preview-*``."""
    mode: Literal["observe", "policy"] = "observe"
    """The mode in which a new workload starts: ``observe`` only reports fixes, and ``policy`` applies ``[automation]``."""

    def __post_init__(self) -> None:
        """Validate the context, the namespaces and the selectors."""
        for namespace in self.namespaces:
            if "." in namespace:
                raise ValueError(f'{namespace!r} is not a namespace. Use a name like "shop"')
            self.binding(namespace)
        for selector in (*self.include, *self.exclude):
            parse_selector(selector)

    @property
    def digest(self) -> str:
        """A hash of the cluster and the selectors, by which the ledger pins these settings."""
        pinned = (self.context, self.include, self.exclude, self.exclude_names)
        return digest_of("kubernetes", encode(pinned)).hex()[:16]

    @property
    def watched(self) -> tuple[WatchedNamespace, ...]:
        """The entries of the fleet manifest for these namespaces."""
        is_automatic = self.mode == "policy"
        return tuple(WatchedNamespace(it, self.digest, is_automatic) for it in self.namespaces)

    def binding_at(self, workload: str) -> Kubernetes | None:
        """Return the resource settings for a workload's path, or None if it is in another namespace."""
        namespace, _, rest = workload.partition("/")
        try:
            binding = self.binding(namespace, *rest.split("/", 1))
        except ValueError:
            return None
        return binding if self.covers(binding) else None

    def binding(self, namespace: str, kind: str = "Deployment", name: str = "any") -> Kubernetes:
        """Return the resource settings of a workload in this cluster.

        Raises:
            ValueError: A name or the kind is invalid.
        """
        fields = {"context": self.context, "namespace": namespace, "deployment": name}
        try:
            return msgspec.convert({**fields, "kind": kind}, Kubernetes)
        except msgspec.ValidationError as error:
            raise ValueError(str(error)) from None

    def covers(self, binding: object) -> bool:
        """Check whether ``binding`` is a workload in one of these namespaces."""
        return (
            isinstance(binding, Kubernetes)
            and binding.context == self.context
            and binding.namespace in self.namespaces
        )

    def selects(self, name: str, labels: Mapping[str, str]) -> bool:
        """Check whether a workload with this name and these labels is to be monitored."""
        return (
            labels.get(IGNORE_LABEL) != "true"
            and (not self.include or any(matches(it, labels) for it in self.include))
            and not any(matches(it, labels) for it in self.exclude)
            and not any(fnmatchcase(name, it) for it in self.exclude_names)
        )
