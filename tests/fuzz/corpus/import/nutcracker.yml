---
cache:
  listen: 127.0.0.1:22121
  hash_tag: "{}"
  servers:
   - 10.0.0.1:11211:2 # comment
# in the midst
   - 10.0.0.2:6379:1 second
   - /run/a.sock:1
unreadable:
  hash: a: b
broken:
  hash: sha1
  servers:
   - 10.0.0.1:11211
   - {{ more }}
modulo:
  distribution: modula
  servers: ["a:1:1", "b:1:3"]
turns:
  distribution: random
  servers: ["a:1:1"]
