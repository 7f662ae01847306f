catalogue: {budget_chars: 1.5}
