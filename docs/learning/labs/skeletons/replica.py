"""A replica for labs 1 to 3. Grade it with: catenary lab grade replica.py"""
import json
import sys
import traceback

LAB = 1


class Replica:
    """Each run makes a new one, so keep all state in it. You can use print() as usual."""

    def __init__(self, name):
        self.name = name
        self.members = []

    def on_config(self, epoch, members, joining):
        """The head is the first member. Only lab 3 has more than one configuration."""
        self.members = members

    def on_put(self, request, key, value):
        """A client wants to write. Which replica may answer, and when?"""
        raise NotImplementedError("your turn: on_put")

    def on_get(self, request, key):
        """A client wants to read."""
        raise NotImplementedError("your turn: on_get")

    def on_message(self, sender, message):
        """Another replica has called send()."""
        raise NotImplementedError("your turn: on_message")

    def log(self):
        """Returns the request numbers of the puts that this replica holds, oldest first."""
        return []

    def versions(self):
        """Returns what the board shows, such as [{"key": "x", "value": "v1", "clean": True}]."""
        return []


# The rest of this file speaks docs/learning/labs/protocol.md. You do not have to change it.


def send(to, message):
    """Sends any JSON value to another replica. Each link keeps the order of its messages."""
    emit(type="send", to=to, message=message)


def reply(request, value=None):
    """Answers a client. The value is None for a put, and for a get that found nothing."""
    emit(type="reply", request=request, value=value)


def refuse(request):
    """Lab 3: tells the client that it must ask another replica."""
    emit(type="refuse", request=request)


def caught_up(epoch):
    """Lab 3: the joiner reports that it holds everything that the tail held in this epoch."""
    emit(type="caught-up", epoch=epoch)


def emit(**effect):
    sys.__stdout__.write(json.dumps(effect) + "\n")
    sys.__stdout__.flush()


def main():
    sys.stdout = sys.stderr  # so print() does not mix with the effects
    emit(type="hello", lab=LAB)
    for line in sys.stdin:
        event = json.loads(line)
        try:
            if event["type"] == "start":
                replica = Replica(event["self"])
            elif event["type"] == "config":
                replica.on_config(event["epoch"], event["members"], event["joining"])
            elif event["type"] == "put":
                replica.on_put(event["request"], event["key"], event["value"])
            elif event["type"] == "get":
                replica.on_get(event["request"], event["key"])
            elif event["type"] == "message":
                replica.on_message(event["from"], event["message"])
            emit(type="done", log=replica.log(), versions=replica.versions())
        except Exception as error:
            sys.stderr.write(traceback.format_exc())
            emit(type="error", text=f"raised {error!r}")


if __name__ == "__main__":
    main()
