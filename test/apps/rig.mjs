/**
 * Helpers for the test applications: the way to Redis, and a pause in which the test may cause a fault.
 */
import { once } from 'node:events'
import Redis from 'ioredis'
import { createClient } from 'redis'

export const options = { host: '127.0.0.1', port: Number(process.env.REDIS_PORT), password: 'secret' }

export const ioredis = () => new Redis(options).on('error', () => {})

export const nodeRedis = () =>
  createClient({ url: `redis://:${options.password}@${options.host}:${options.port}` })
    .on('error', () => {})
    .connect()

/**
 * Waits until these connections of ioredis have made their subscriptions, as they do after each reconnect.
 */
export const untilSubscribed = (clients) => Promise.all(clients.map((client) => client.ping()))

/** Tells the test that half of the work is done, and waits until it says "go on". */
export async function half() {
  console.log('half')
  await once(process.stdin, 'data')
}

/** Prints the results of an application, and ends the process with all its connections. */
export function report(seen) {
  console.log(JSON.stringify(seen))
  process.exit(0)
}
