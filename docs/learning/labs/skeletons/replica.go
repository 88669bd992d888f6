// A replica for labs 1 to 3. Grade it with: catenary lab grade replica.go
package main

import (
	"encoding/json"
	"fmt"
	"os"
	"runtime/debug"
)

const lab = 1

// Message is what your replicas send to each other. Only fields that begin with a capital letter travel.
type Message struct {
	Type string
}

// Replica holds all state, because each run makes a new one. You can use fmt.Println as usual.
type Replica struct {
	name   string
	config Config
}

func NewReplica(name string) *Replica {
	return &Replica{name: name}
}

// OnConfig is called once in labs 1 and 2, and with every epoch in lab 3.
func (r *Replica) OnConfig(config Config) {
	r.config = config
}

// OnPut is called when a client wants to write. Which replica may answer, and when?
func (r *Replica) OnPut(request int, key, value string) {
	panic("your turn: OnPut")
}

// OnGet is called when a client wants to read.
func (r *Replica) OnGet(request int, key string) {
	panic("your turn: OnGet")
}

// OnMessage is called with what another replica has sent.
func (r *Replica) OnMessage(from string, message Message) {
	panic("your turn: OnMessage")
}

// Log returns the request numbers of the puts that this replica holds, oldest first.
func (r *Replica) Log() []int {
	return nil
}

// Versions returns what the board shows in the box of this replica. It is not graded.
func (r *Replica) Versions() []Version {
	return nil
}

// The rest of this file speaks docs/learning/labs/protocol.md. You do not have to change it.

type Config struct {
	Epoch   int
	Members []string // The head comes first.
	Joining string   // It is empty unless a replica joins.
}

type Version struct {
	Key   string `json:"key"`
	Value string `json:"value"`
	Clean bool   `json:"clean"`
}

// send sends a message to another replica. Each link keeps the order of its messages.
func send(to string, message Message) { emit(effect{"type": "send", "to": to, "message": message}) }

// reply answers a client. The value is nil for a put, and for a get that found nothing.
func reply(request int, value *string) {
	emit(effect{"type": "reply", "request": request, "value": value})
}

// refuse tells the client that it must ask another replica (lab 3).
func refuse(request int) { emit(effect{"type": "refuse", "request": request}) }

// caughtUp reports that the joiner holds everything that the tail held in this epoch (lab 3).
func caughtUp(epoch int) { emit(effect{"type": "caught-up", "epoch": epoch}) }

type effect map[string]any

type event struct {
	Config
	Type, Self, From, Key, Value string
	Request                      int
	Message                      Message
}

var effects = json.NewEncoder(os.Stdout)
var replica *Replica

func emit(e effect) {
	if err := effects.Encode(e); err != nil {
		panic(err)
	}
}

func handle(e event) {
	defer func() {
		if problem := recover(); problem != nil {
			debug.PrintStack()
			emit(effect{"type": "error", "text": fmt.Sprint("panicked: ", problem)})
		}
	}()
	switch e.Type {
	case "start":
		replica = NewReplica(e.Self)
	case "config":
		replica.OnConfig(e.Config)
	case "put":
		replica.OnPut(e.Request, e.Key, e.Value)
	case "get":
		replica.OnGet(e.Request, e.Key)
	case "message":
		replica.OnMessage(e.From, e.Message)
	}
	emit(effect{"type": "done", "log": append([]int{}, replica.Log()...), "versions": replica.Versions()})
}

func main() {
	os.Stdout = os.Stderr // so fmt.Println does not mix with the effects
	emit(effect{"type": "hello", "lab": lab})
	for events := json.NewDecoder(os.Stdin); events.More(); {
		var e event
		if err := events.Decode(&e); err != nil {
			panic(err)
		}
		handle(e)
	}
}
