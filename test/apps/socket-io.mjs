/** Three socket.io servers share their sockets. The adapter asks PUBSUB how many servers have to answer. */
import { once } from 'node:events'
import { createServer } from 'node:http'
import { createAdapter } from '@socket.io/redis-adapter'
import { Server } from 'socket.io'
import { io as connect } from 'socket.io-client'
import { half, ioredis, report, untilSubscribed } from './rig.mjs'

const [servers, clients, subscribers] = [[], [], []]
for (let i = 0; i < 3; i++) {
  const http = createServer().listen(0, '127.0.0.1')
  await once(http, 'listening')
  const [publisher, subscriber] = [ioredis(), ioredis()]
  servers.push(
    new Server(http, { adapter: createAdapter(publisher, subscriber, { requestsTimeout: 30_000 }) }),
  )
  subscribers.push(subscriber)
  clients.push(connect(`http://127.0.0.1:${http.address().port}`))
  await once(clients[i], 'connect')
}

async function work() {
  await untilSubscribed(subscribers)
  const seen = []
  for (const [i, server] of servers.entries()) {
    const heard = Promise.all(clients.map((client) => once(client, 'news')))
    server.emit('news', i)
    seen.push(await heard, (await server.fetchSockets()).length)
  }
  return seen
}

const seen = [await work()]
await half()
report([...seen, await work()])
