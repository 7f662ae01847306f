"""Stands in for your chat or pager."""


def post(text: str) -> None:
    print(f"REPORT: {text}", flush=True)
