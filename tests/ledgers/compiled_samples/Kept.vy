OWNER: public(immutable(address))

@deploy
def __init__():
    OWNER = msg.sender
