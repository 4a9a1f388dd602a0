"""The notifier's secrets, including those that ``[secrets]`` refers to."""

from engine.core.aws.secret_store import AWS_SECRETS
from engine.outputs.notify.secrets import Secrets, variable_of


class ReferencedSecrets(Secrets):
    """Reader that prefers a secret's reference to its variable and its file."""

    def __init__(self, directory: str = "") -> None:
        super().__init__(directory)
        self.aws_profile = AWS_SECRETS.profile

    def find(self, name: str) -> str:
        """Return the secret ``name``, or an empty string if it is not set.

        Raises:
            Malformed: The secret cannot be fetched, or other users can read its file.
        """
        return AWS_SECRETS.read(variable_of(name)).strip() or super().find(name)

    def is_configured(self, name: str) -> bool:
        """Check whether the secret is set or has a reference, even one that fails for now."""
        return variable_of(name) in AWS_SECRETS or super().is_configured(name)
