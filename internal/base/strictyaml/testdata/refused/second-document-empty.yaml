name: a
---
