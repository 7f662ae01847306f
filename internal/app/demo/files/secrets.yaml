# tenant -> principal ("*" is any) -> name -> value
acme:
  "*": {desk-token: token-of-acme}
globex:
  "*": {desk-token: token-of-globex}
