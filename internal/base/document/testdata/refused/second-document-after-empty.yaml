---
---
name: a
