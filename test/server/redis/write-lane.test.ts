import { describe, expect, test } from 'vitest'
import type { ChainConfig } from '../../../protocol/chain-config.ts'
import { keysOfCommand } from '../../../protocol/command-keys.ts'
import type { WriteCommand } from '../../../protocol/commands.ts'
import { asChainId, asKey, asSeq } from '../../../protocol/ids.ts'
import type { WriteCallback } from '../../../server/redis/routing/redis-store.ts'
import { LocalWriteLane, ProxyWriteLane } from '../../../server/redis/routing/write-lane.ts'
import { fakeChain } from '../../support/fake-server.ts'

const C0 = asChainId('c0')
const WRITTEN = { type: 'written', version: asSeq(1), number: null } as const
const MOVED = { type: 'failure', code: 'WRONG_CHAIN', message: 'moved' } as const

/**
 * A test setup for a `ProxyWriteLane`, the queue that keeps the writes of one Redis connection in order. The
 * proxy runs on the server n1. A write goes either to the head on n1 or to another server, and the test fakes
 * both destinations.
 */
class Rig {
  config: ChainConfig = fakeChain({ chain: 'c0', servers: ['n1', 'n2'] })
  /** Whether the local head appends an entry for the next writes. */
  logs = true
  hasRoom = true
  readonly local = new Map<string, WriteCallback>()
  readonly forwarded = new Map<string, WriteCallback>()
  readonly lane = new ProxyWriteLane({
    local: new LocalWriteLane({
      write: (_, command, done) => {
        this.local.set(keyOf(command), done)
        return this.logs
      },
    }),
    configOf: (chain) => (chain === C0 ? this.config : null),
    isHead: (config) => config?.members[0]?.server === 'n1',
    forward: (_, command, done) => this.forwarded.set(keyOf(command), done),
    hasRoom: () => this.hasRoom,
  })

  write(key: string): void {
    this.lane.write(C0, { type: 'delete', key: asKey(key), condition: null }, () => {})
  }
}

const keyOf = (command: WriteCommand) => keysOfCommand(command).join()

describe('WriteOrder: the lane of a Redis connection', () => {
  test('a write may follow one that is in the same log, and not one that is parked', () => {
    const rig = new Rig()
    rig.write('a')
    expect(rig.lane.mayFollow(C0)).toBe(true)
    expect(rig.lane.mayFollow(asChainId('c1'))).toBe(false)
    rig.logs = false
    rig.write('b')
    expect(rig.lane.mayFollow(C0)).toBe(false)
  })

  test('writes that the local head refuses are forwarded in their order, behind all local ones', () => {
    const rig = new Rig()
    for (const key of ['a', 'b', 'c']) rig.write(key)
    rig.local.get('c')?.(MOVED)
    rig.local.get('b')?.(MOVED)
    expect(rig.forwarded.size).toBe(0)
    expect(rig.lane.mayFollow(C0)).toBe(false)
    rig.local.get('a')?.(WRITTEN)
    expect(rig.lane.mayFollow(C0)).toBe(true)
    rig.write('d')
    expect([...rig.forwarded.keys()]).toEqual(['b', 'c', 'd'])
  })

  test('a server that becomes the head writes locally only when the forwarded writes have ended', () => {
    const rig = new Rig()
    rig.config = fakeChain({ chain: 'c0', servers: ['n2', 'n1'] })
    rig.write('a')
    expect(rig.lane.mayFollow(C0)).toBe(true)
    rig.config = fakeChain({ chain: 'c0', servers: ['n1', 'n2'], epoch: 2 })
    expect(rig.lane.mayFollow(C0)).toBe(false)
    rig.forwarded.get('a')?.(WRITTEN)
    rig.write('b')
    expect([...rig.forwarded.keys()]).toEqual(['a'])
    expect([...rig.local.keys()]).toEqual(['b'])
  })

  test('while the client of the proxy is nearly full, a connection has one write on its way', () => {
    const rig = new Rig()
    rig.config = fakeChain({ chain: 'c0', servers: ['n2'] })
    rig.hasRoom = false
    rig.write('a')
    expect(rig.lane.mayFollow(C0)).toBe(false)
  })
})
