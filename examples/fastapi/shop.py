"""Stands in for your orders and your payment provider."""

refunded: set[str] = set()


async def find(user: str, order: int) -> dict[str, object]:
    return {"order": order, "owner": user, "item": "teapot", "cents": 2450}


async def pay_back(user: str, order: int, cents: int, key: str) -> str:
    """A payment provider pays only once for each idempotency key."""
    if key not in refunded:
        refunded.add(key)
        print(f"Paying {cents} cents back to {user} for order {order}", flush=True)
    return "refunded"
