"""The demo shop: a small fleet of real processes to run drills on.

``orchestrator`` starts and stops everything. ``service_manager`` tracks the services' process
instances, and ``process`` starts each one so that it cannot outlive its parent. ``service`` runs
each of the six services, with the business logic in ``shop/`` and the releases in ``releases``.
``stores`` runs PostgreSQL and Redis. ``repair_socket`` and ``fault_socket`` serve two sockets with
separate tokens. ``load`` and ``probe`` act as customers, and ``order_integrity`` compares the
responses they received with the database.
"""
