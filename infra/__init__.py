"""Infrastructure: the AWS CDK stacks and the tooling that deploys and destroys them."""

from engine.former_names import install

install()
