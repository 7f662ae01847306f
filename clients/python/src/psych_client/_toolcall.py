"""What a function may know about the call that it executes."""

from dataclasses import dataclass, field


@dataclass(frozen=True)
class ToolCall:
    """The call that a function executes. A parameter of this type receives it, and is hidden from the model.

    tenant and principal name the user of the Run. cancelled becomes True while the function runs, if the Run is
    cancelled or no longer waits for this call.
    """

    run_id: str
    call_id: str
    tenant: str = field(default="", compare=False)
    principal: str = field(default="", compare=False)
    cancelled: bool = field(default=False, compare=False)

    @property
    def idempotency_key(self) -> str:
        """A key that no other call has. call_id alone is unique only within its Run."""
        return f"{self.run_id}/{self.call_id}"

    def _cancel(self) -> None:
        object.__setattr__(self, "cancelled", True)
