/**
 * Runs rate limiter libraries. Each must allow some requests and refuse the rest. The limit must still hold
 * after the pause in which the test may kill a server.
 */
import { setTimeout as pause } from 'node:timers/promises'
import fastifyLimit from '@fastify/rate-limit'
import Bottleneck from 'bottleneck'
import express from 'express'
import { rateLimit } from 'express-rate-limit'
import Fastify from 'fastify'
import Redis from 'ioredis'
import { RedisStore } from 'rate-limit-redis'
import { RateLimiterRedis } from 'rate-limiter-flexible'
import * as rig from './rig.mjs'

const ioredis = rig.ioredis()
const nodeRedis = await rig.nodeRedis()

const flexible = new RateLimiterRedis({ storeClient: ioredis, points: 5, duration: 600 })
const consume = () =>
  flexible.consume('user').then(
    ({ remainingPoints }) => remainingPoints,
    ({ consumedPoints }) => `refused ${consumedPoints}`,
  )

const app = express()
const store = new RedisStore({ sendCommand: (...words) => nodeRedis.sendCommand(words) })
app.use(rateLimit({ windowMs: 600_000, limit: 4, store, validate: false }))
app.get('/', (_, response) => response.send('ok'))
const server = app.listen(0, '127.0.0.1')
const visit = async () => (await fetch(`http://127.0.0.1:${server.address().port}/`)).status

const fastify = Fastify()
await fastify.register(fastifyLimit, { max: 4, timeWindow: 600_000, redis: ioredis })
fastify.get('/', async () => 'ok')
const inject = async () => (await fastify.inject('/')).statusCode

/**
 * Two Bottleneck limiters share one limit of two concurrent jobs, as two processes of an application would.
 * `errors` collects the errors of both.
 */
const errors = []
const limiters = [1, 2].map(() => {
  const options = { id: 'jobs', maxConcurrent: 2, datastore: 'ioredis', clientOptions: rig.options, Redis }
  // A busy machine can outlast the default of 10 s (test/third-party/bottleneck-unknown-client.sh).
  const limiter = new Bottleneck({ ...options, clientTimeout: 600_000 })
  limiter.on('error', (error) => errors.push(error.message))
  return limiter
})
let [running, most] = [0, 0]
async function job(number) {
  most = Math.max(most, ++running)
  await pause(5)
  running--
  return number
}
const schedule = () =>
  Promise.all(Array.from({ length: 20 }, (_, i) => limiters[i % 2].schedule(() => job(i))))

const seen = { flexible: [], express: [], fastify: [], bottleneck: [] }
async function work() {
  for (let i = 0; i < 3; i++) {
    seen.flexible.push(await consume())
    seen.express.push(await visit())
    seen.fastify.push(await inject())
  }
  seen.bottleneck.push(await schedule(), most <= 2, await limiters[0].done(), [...errors])
}
await work()
await rig.half()
errors.length = 0 // A connection has broken during the pause.
await work()
seen.flexible.push((await flexible.penalty('user', 2)).consumedPoints, await flexible.delete('user'))
rig.report(seen)
