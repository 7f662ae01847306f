# tenant -> principal ("*" is any) -> name -> value
acme:
  "*": {desk-secret: secret-of-acme}
globex:
  "*": {desk-secret: secret-of-globex}
