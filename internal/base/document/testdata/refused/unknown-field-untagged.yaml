Unset: x
