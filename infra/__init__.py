"""Infrastructure: the AWS CDK stacks and the tooling that deploys and destroys them."""
