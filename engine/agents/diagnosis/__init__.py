"""The diagnosis of an incident, from evidence to ranked causes (``docs/design/diagnosis.md``)."""
