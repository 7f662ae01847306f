catalogue: {budget_chars: -1}
