// An application in a pod. It writes numbered keys with the native client, and with ioredis through the
// Service. At SIGTERM it reads back every acknowledged key, and prints the counts.
import { setTimeout as sleep } from 'node:timers/promises'
import Redis from 'ioredis'
import { connect } from '../../dist/client/index.mjs'

const { PASSWORD: password, CA: ca, SERVERS: servers } = process.env
const client = await connect(`catenarys://app:${password}@${servers}`, { connectTimeoutMs: 60_000 })
const redis = new Redis({
  host: 'catenary-redis',
  username: 'app',
  password,
  tls: { ca },
  socketTimeout: 2000,
})
redis.on('error', (error) => console.log(`redis: ${error.message}`))

let isWriting = true
process.once('SIGTERM', () => {
  isWriting = false
})

async function write(name, put) {
  const acknowledged = []
  for (let i = 0; isWriting; i++, await sleep(50)) {
    const key = `${name}/${i}`
    if (await put(key, key).catch(() => false)) acknowledged.push(key)
    if (acknowledged.at(-1) === key && acknowledged.length % 20 === 0) console.log(`${name} writes`)
  }
  let lost = 0
  for (const key of acknowledged) if ((await client.get(key))?.text() !== key) lost++
  console.log(`${name}: ${acknowledged.length} acknowledged, ${lost} lost`)
}

await Promise.all([
  write('native', (key, value) => client.put(key, value).then(() => true)),
  write('redis', (key, value) => redis.set(key, value)),
])
redis.disconnect()
await client.close()
