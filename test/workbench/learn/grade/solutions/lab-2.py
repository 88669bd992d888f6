"""CRAQ's reads. The tests append the second half of the skeleton."""
import json
import sys
import traceback

LAB = 2


class Replica:
    def __init__(self, name):
        self.name = name
        self.entries = []
        self.commit = 0

    def on_config(self, epoch, members, joining):
        self.members = members
        self.place = members.index(self.name)

    def on_put(self, request, key, value):
        self.entries.append({"request": request, "key": key, "value": value})
        print("stored", value)
        if self.name == self.members[-1]:
            reply(request)
            self.committed(len(self.entries))
        else:
            send(self.members[self.place + 1], {"append": self.entries[-1]})

    def on_get(self, request, key):
        is_dirty = any(entry["key"] == key for entry in self.entries[self.commit :])
        if is_dirty:
            send(self.members[-1], {"query": request, "key": key})
        else:
            self.answer(request, key, self.commit)

    def on_message(self, sender, message):
        if "append" in message:
            self.on_put(**message["append"])
        elif "ack" in message:
            self.committed(message["ack"])
        elif "commit" in message:
            self.answer(message["query"], message["key"], message["commit"])
        else:
            send(sender, {**message, "commit": self.commit})

    def committed(self, seq):
        self.commit = seq
        if self.place > 0:
            send(self.members[self.place - 1], {"ack": seq})

    def answer(self, request, key, commit):
        reply(request, {entry["key"]: entry["value"] for entry in self.entries[:commit]}.get(key))

    def log(self):
        return [entry["request"] for entry in self.entries]

    def versions(self):
        return [{**entry, "clean": i < self.commit} for i, entry in enumerate(self.entries)]
