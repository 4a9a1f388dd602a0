"""A build hook that adds the README and the project URLs, which depend on where the repository is hosted."""

import os
import re
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from hatchling.metadata.plugin.interface import MetadataHookInterface

LINK = re.compile(r"(!?)(\[(?:[^\[\]]|\[[^\]]*\])*\])\((?!\w+:|#)([^)\s]+)\)")
"""Matches a relative Markdown link. A leading ``!`` makes it an image."""


def address_of(environment: Mapping[str, str]) -> str:
    """Return the repository URL from the GitHub Actions environment, or "" outside a workflow."""
    repository = environment.get("GITHUB_REPOSITORY")
    return (
        f"{environment.get('GITHUB_SERVER_URL', 'https://github.com')}/{repository}"
        if repository
        else ""
    )


def readable_anywhere(text: str, address: str, version: str) -> str:
    """Rewrite the relative links in ``text`` to point at ``version`` in the repository at ``address``."""

    def whole(link: re.Match[str]) -> str:
        picture, words, path = link.groups()
        return f"{picture}{words}({address}/{'raw' if picture else 'blob'}/{version}/{path})"

    return LINK.sub(whole, text)


class Page(MetadataHookInterface):
    """Supplies the description and the links for the package's page on an index."""

    def update(self, metadata: dict[str, Any]) -> None:
        """Add the README text and the project URLs to ``metadata``."""
        text = Path(self.root, "README.md").read_text(encoding="utf-8")
        address, version = address_of(os.environ), f"v{metadata['version']}"
        if address:
            text = readable_anywhere(text, address, version)
            metadata["urls"] = {
                "Source": address,
                "Documentation": f"{address}/blob/{version}/docs/how-to/operations.md",
                "Changelog": f"{address}/blob/{version}/CHANGELOG.md",
                "Issues": f"{address}/issues",
            }
        metadata["readme"] = {"content-type": "text/markdown", "text": text}
