"""Customers who retry orders with an unknown outcome do not overload the shop again."""

from chaos.fleet.customers import MAX_SETTLE_BATCH, SLOW_S, next_batch_size


def test_they_come_one_by_one_while_the_shop_fails() -> None:
    assert next_batch_size(16, failed=1, took_s=0.01) == 1


def test_they_become_more_while_it_answers_at_once_up_to_a_limit() -> None:
    sizes = [1]
    while sizes[-1] < MAX_SETTLE_BATCH:
        sizes.append(next_batch_size(sizes[-1], failed=0, took_s=SLOW_S / 2))

    assert sizes == [1, 2, 4, 8, 16, MAX_SETTLE_BATCH]
    assert next_batch_size(MAX_SETTLE_BATCH, failed=0, took_s=SLOW_S / 2) == MAX_SETTLE_BATCH


def test_they_become_fewer_while_it_is_slow_and_never_none() -> None:
    assert next_batch_size(16, failed=0, took_s=2 * SLOW_S) == 8
    assert next_batch_size(1, failed=0, took_s=2 * SLOW_S) == 1
