// The design of lab-3.ts in Go. The tests append the second half of the skeleton.
package main

import (
	"encoding/json"
	"fmt"
	"os"
	"runtime/debug"
)

const lab = 3

type Entry struct {
	Request    int
	Key, Value string
}

// Message carries the whole log down the chain, or an acknowledged length up.
type Message struct {
	Epoch, Length int
	IsAck         bool
	Entries       []Entry
}

type Replica struct {
	name, above, below string
	epoch              int
	isTail, isJoiner   bool
	isReady            bool
	entries            []Entry
	early              []Message
	waiting            map[int]bool
}

func NewReplica(name string) *Replica { return &Replica{name: name, waiting: map[int]bool{}} }

func (r *Replica) OnConfig(config Config) {
	row := append(append([]string{""}, config.Members...), config.Joining, "")
	for i, name := range row {
		if name == r.name {
			r.above, r.below, r.isTail = row[i-1], row[i+1], i == len(config.Members)
		}
	}
	r.epoch, r.isJoiner, r.isReady = config.Epoch, config.Joining == r.name, false
	fmt.Println("epoch", r.epoch)
	if r.above == "" {
		r.take(r.entries)
	}
	early := r.early
	r.early = nil
	for _, message := range early {
		r.OnMessage("", message)
	}
}

func (r *Replica) OnPut(request int, key, value string) {
	if r.above != "" {
		refuse(request)
		return
	}
	r.waiting[request] = true
	r.take(append(r.entries, Entry{request, key, value}))
}

func (r *Replica) OnGet(request int, key string) {
	if !r.isTail || !r.isReady {
		refuse(request)
		return
	}
	var value *string
	for i := range r.entries {
		if r.entries[i].Key == key {
			value = &r.entries[i].Value
		}
	}
	reply(request, value)
}

func (r *Replica) OnMessage(from string, message Message) {
	switch {
	case message.Epoch > r.epoch:
		r.early = append(r.early, message)
	case message.Epoch < r.epoch:
	case message.IsAck:
		r.acked(message.Length)
	default:
		r.take(message.Entries)
	}
}

func (r *Replica) take(entries []Entry) {
	r.entries, r.isReady = entries, true
	if r.below != "" {
		send(r.below, Message{Epoch: r.epoch, Entries: entries})
	}
	if r.isJoiner {
		caughtUp(r.epoch)
	}
	if r.isTail {
		r.acked(len(entries))
	}
}

func (r *Replica) acked(length int) {
	for _, entry := range r.entries[:length] {
		if r.waiting[entry.Request] {
			delete(r.waiting, entry.Request)
			reply(entry.Request, nil)
		}
	}
	if r.above != "" {
		send(r.above, Message{Epoch: r.epoch, IsAck: true, Length: length})
	}
}

func (r *Replica) Log() (requests []int) {
	for _, entry := range r.entries {
		requests = append(requests, entry.Request)
	}
	return requests
}

func (r *Replica) Versions() []Version { return nil }
