/**
 * Runs two libraries that store their data in Redis hashes: a Next.js cache that finds pages by their tags,
 * and LaunchDarkly's feature flags.
 */
import { createRequire } from 'node:module'
import { half, nodeRedis, options, report } from './rig.mjs'

const { RedisFeatureStore } = createRequire(import.meta.url)('@launchdarkly/node-server-sdk-redis')
const { default: createHandler } = await import('@neshca/cache-handler/redis-strings')

const client = await nodeRedis()
const pages = await createHandler({ client, keyPrefix: 'next:', timeoutMs: 30_000 })
const nowS = Math.floor(Date.now() / 1000)
const lifespan = { expireAt: nowS + 900, expireAge: 900, staleAt: nowS + 600, staleAge: 600, revalidate: 600 }
const page = (body, tags) => ({
  lastModified: 1,
  lifespan: { ...lifespan, lastModifiedAt: nowS },
  tags,
  value: { kind: 'FETCH', data: { body, headers: {}, url: '' }, revalidate: 600 },
})
const bodyOf = async (key) => (await pages.get(key, { implicitTags: [] }))?.value.data.body ?? null

const logger = { debug() {}, info() {}, warn() {}, error() {} }
const flags = RedisFeatureStore({ redisOpts: options, cacheTTL: 0 })({
  basicConfiguration: { logger },
})
const kind = { namespace: 'features' }
const called = (call) => new Promise((resolve) => call(resolve))

const seen = []
await pages.set('one', page('1', ['a', 'b']))
await pages.set('two', page('2', ['b']))
await called((done) => flags.init({ features: { on: { key: 'on', version: 1 } } }, done))
seen.push(await bodyOf('one'), await bodyOf('two'))
await half()
await pages.revalidateTag('a')
seen.push(await bodyOf('one'), await bodyOf('two'))
await called((done) => flags.upsert(kind, { key: 'off', version: 2 }, done))
await called((done) => flags.upsert(kind, { key: 'on', version: 0, old: true }, done))
seen.push(await called((done) => flags.get(kind, 'on', done)))
seen.push(Object.keys(await called((done) => flags.all(kind, done))).sort())
report(seen)
