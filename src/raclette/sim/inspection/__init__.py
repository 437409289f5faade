"""What each replica knew and did in a replayed run, for its transcript and its page.

| file | job |
|---|---|
| `values` | write a message or any other value as one line |
| `state` | read an engine's attributes as named rows |
| `wording` | word an event or effect |
| `facts` | read a message's kind, round, block and signers, and the line that has sent it |
| `inspector` | record each event with its effects, its facts and the rows that it changed |
| `reading` | index a recording: causes, signers and letters; word a step in a line |
| `explanation` | pick a violation's witnesses and key events |
"""
