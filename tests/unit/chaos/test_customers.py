"""Customers who retry orders with an unknown outcome do not overload the shop again."""

from chaos.fleet.customers import MAX_SETTLE_BATCH, SLOW_S, next_batch_size


def test_retries_are_sent_one_at_a_time_while_the_shop_fails() -> None:
    assert next_batch_size(16, failed=1, took_s=0.01) == 1


def test_the_batch_grows_up_to_a_limit_while_the_shop_responds_quickly() -> None:
    sizes = [1]
    while sizes[-1] < MAX_SETTLE_BATCH:
        sizes.append(next_batch_size(sizes[-1], failed=0, took_s=SLOW_S / 2))

    assert sizes == [1, 2, 4, 8, 16, MAX_SETTLE_BATCH]
    assert next_batch_size(MAX_SETTLE_BATCH, failed=0, took_s=SLOW_S / 2) == MAX_SETTLE_BATCH


def test_the_batch_shrinks_while_the_shop_is_slow_but_never_to_zero() -> None:
    assert next_batch_size(16, failed=0, took_s=2 * SLOW_S) == 8
    assert next_batch_size(1, failed=0, took_s=2 * SLOW_S) == 1
