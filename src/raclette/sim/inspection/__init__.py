"""What each replica knew and did in a replayed run, for its transcript and its page.

| file | job |
|---|---|
| `values` | write a message or any other value as one line |
| `state` | read an engine's attributes as named rows |
| `wording` | word an event or effect |
| `inspector` | record each event with its effects and the rows that it changed |
"""
