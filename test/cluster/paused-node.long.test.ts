/** Freezes and slows the nodes a, b and c, while Redis and HTTP clients wait for them. */
import { once } from 'node:events'
import { connect as connectPlain, type Socket } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { connect as connectTls } from 'node:tls'
import { expect, onTestFinished, test } from 'vitest'
import { connect } from '../../client/connect.ts'
import { DEFAULT_NODE_PORTS } from '../../server/node/node-directory.ts'
import { openCpuQuotaGroups } from '../../workbench/compare/cpu-quota.ts'
import { STORY_TIMEOUT_MS } from '../support/cluster.ts'
import { caOf, passwordOf, useNodes } from '../support/nodes.ts'
import { encodeRequest } from '../support/redis-wire.ts'
import { NODE_NAMES, REDIS_PORT, ThreeNodes } from '../support/three-nodes.ts'

useNodes()

const FROZEN_MS = 4000
const HTTP_PORT = DEFAULT_NODE_PORTS['http-port']

const httpPut = (key: string, value: string) =>
  `PUT /kv/${key} HTTP/1.1\r\nhost: localhost\r\ncontent-length: ${value.length}\r\n` +
  `authorization: Basic ${btoa(`admin:${passwordOf('admin')}`)}\r\n\r\n${value}`

const redisSet = (key: string, value: string) =>
  Buffer.concat(
    [
      ['AUTH', 'admin', passwordOf('admin')],
      ['SET', key, value],
    ].map(encodeRequest),
  )

test(
  'a head, a middle and a tail that wake undo no newer write, and keep only their native clients',
  async () => {
    const nodes = await ThreeNodes.start()
    const native = await connect({ ...nodes.connectOptions, timeoutMs: 60_000 })
    onTestFinished(() => native.close())

    for (const position of [2, 1, 0]) {
      const { members } = await nodes.chainAt('a')
      const name = NODE_NAMES[Number(members[position]?.server.slice(1)) - 1] ?? ''
      const host = nodes.hostOf(name)
      const sockets: Socket[] = []
      const track = (socket: Socket) => {
        sockets.push(socket.on('error', () => {}).resume())
        return socket
      }
      const openTls = (port: number) => track(connectTls({ host, port, ...caOf('a') }))
      const [redis, keptAlive, halfRead] = [openTls(REDIS_PORT), openTls(HTTP_PORT), openTls(HTTP_PORT)]
      redis.write(redisSet('redis', 'none'))
      keptAlive.write(httpPut('kept-alive', 'none'))
      halfRead.write(httpPut('half-read', 'granted').slice(0, -3))
      await Promise.all([once(redis, 'data'), once(keptAlive, 'data')])

      const wake = await nodes.hit(name, 'freeze')
      redis.write(redisSet('redis', 'granted'))
      keptAlive.write(httpPut('kept-alive', 'granted'))
      halfRead.write('ted')
      for (let i = 0; i < 200; i++) track(connectPlain(REDIS_PORT, host)).write(redisSet('queued', 'granted'))
      openTls(REDIS_PORT).write(redisSet('queued', 'granted'))
      openTls(HTTP_PORT).write(httpPut('queued', 'granted'))
      await sleep(FROZEN_MS)
      const keys = ['redis', 'kept-alive', 'half-read', 'queued']
      for (const key of keys) await native.put(key, 'revoked')
      await wake()

      await expect.poll(() => sockets.filter(({ closed }) => !closed).length).toBe(0)
      for (const key of keys) expect((await native.get(key))?.text(), `${key} at ${name}`).toBe('revoked')
      expect(await (await nodes.connect(name)).ask('SET', 'redis', 'new')).toBe('+OK\r\n')
      const http = openTls(HTTP_PORT)
      http.write(httpPut('kept-alive', 'new'))
      expect(String(await once(http, 'data'))).toMatch(/^HTTP\/1.1 200/)
      http.destroy()
    }
  },
  STORY_TIMEOUT_MS,
)

test(
  'a busy node with a tenth of a core does not count as paused',
  async () => {
    const nodes = await ThreeNodes.start()
    const [idle, looping, writing] = [
      await nodes.connect('a'),
      await nodes.connect('a'),
      await nodes.connect('a'),
    ]
    const groups = openCpuQuotaGroups()
    onTestFinished(() => groups.close())
    for (const pid of nodes.at('a').pids) groups.limit('a', pid, 10)

    const pairs = Array.from({ length: 20_000 }, (_, i) => [`key${i}`, 'value']).flat()
    for (let round = 0; round < 3; round++)
      await Promise.all([
        looping.ask('EVAL', 'local t = {} while true do t[#t + 1] = {} end', '0'),
        writing.ask('MSET', ...pairs),
      ])

    expect(nodes.warnings).not.toMatch(/^a: .* was paused/m)
    expect(await idle.ask('PING'), nodes.warnings).toBe('+PONG\r\n')
  },
  STORY_TIMEOUT_MS,
)
