"""Infrastructure: the AWS CDK stacks and the tooling that deploys and destroys them."""

from engine._compat.import_hook import install

install()
