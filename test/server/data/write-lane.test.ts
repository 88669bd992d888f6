/** Tests when a connection may send a write while its earlier writes are still in flight. */
import { describe, expect, test } from 'vitest'
import type { ChainConfig } from '../../../protocol/chain-config.ts'
import { keysOfCommand } from '../../../protocol/command-keys.ts'
import type { WriteCommand } from '../../../protocol/commands.ts'
import { asChainId, asKey, asSeq } from '../../../protocol/ids.ts'
import {
  LocalWriteLane,
  ProxyWriteLane,
  type WriteCallback,
} from '../../../server/data/clients/write-lane.ts'
import { fakeChain } from '../../support/fake-server.ts'

const C0 = asChainId('c0')
const WRITTEN = { type: 'written', version: asSeq(1), number: null } as const
const WRONG_CHAIN = { type: 'failure', code: 'WRONG_CHAIN', message: 'moved' } as const

/**
 * A test setup for a `ProxyWriteLane`, the queue that keeps the writes of one Redis connection in order. The
 * proxy runs on the server n1. A write goes either to the head on n1 or to another server, and the test fakes
 * both destinations. `mayFollow` says whether the next write may be sent while earlier ones are in flight.
 */
class LaneFixture {
  /** The configuration of c0. Its first server is the head. */
  config: ChainConfig = fakeChain({ chain: 'c0', servers: ['n1', 'n2'] })
  /** Whether the local head appends the next writes to its log at once. */
  logsAtOnce = true
  /** Whether the proxy's client, which forwards the writes, has room for many more of them. */
  hasRoom = true
  /** The callbacks of the writes that went to the local head, by key. A test calls one to end its write. */
  readonly local = new Map<string, WriteCallback>()
  /** The callbacks of the writes that went to another server, by key. */
  readonly forwarded = new Map<string, WriteCallback>()
  readonly lane = new ProxyWriteLane({
    local: new LocalWriteLane({
      write: (_, command, done) => {
        this.local.set(keyOf(command), done)
        return this.logsAtOnce
      },
    }),
    configOf: (chain) => (chain === C0 ? this.config : null),
    isHead: (config) => config?.members[0]?.server === 'n1',
    forward: (_, command, done) => this.forwarded.set(keyOf(command), done),
    hasRoom: () => this.hasRoom,
    isUnheard: () => false,
  })

  write(key: string): void {
    this.lane.write(C0, { type: 'delete', key: asKey(key), condition: null }, () => {})
  }
}

const keyOf = (command: WriteCommand) => keysOfCommand(command).join()

describe('WriteOrder: the lane of a Redis connection', () => {
  test('a write may follow one that is in the same log, but not one that the head has not logged yet', () => {
    const fixture = new LaneFixture()
    fixture.write('a')
    expect(fixture.lane.mayFollow(C0)).toBe(true)
    expect(fixture.lane.mayFollow(asChainId('c1')), 'another chain has another log').toBe(false)
    fixture.logsAtOnce = false
    fixture.write('b')
    expect(fixture.lane.mayFollow(C0)).toBe(false)
  })

  test('writes that the local head refuses are forwarded in their order, after all local ones', () => {
    const fixture = new LaneFixture()
    for (const key of ['a', 'b', 'c']) fixture.write(key)
    // The head refuses c and then b. They must wait, because the earlier write a is still in flight.
    fixture.local.get('c')?.(WRONG_CHAIN)
    fixture.local.get('b')?.(WRONG_CHAIN)
    expect(fixture.forwarded.size).toBe(0)
    expect(fixture.lane.mayFollow(C0)).toBe(false)
    fixture.local.get('a')?.(WRITTEN)
    expect(fixture.lane.mayFollow(C0)).toBe(true)
    // A later write must take the same way as b and c, so that it cannot overtake them.
    fixture.write('d')
    expect([...fixture.forwarded.keys()]).toEqual(['b', 'c', 'd'])
  })

  test('a server that becomes the head writes locally only when the forwarded writes have ended', () => {
    const fixture = new LaneFixture()
    fixture.config = fakeChain({ chain: 'c0', servers: ['n2', 'n1'] })
    fixture.write('a')
    expect(fixture.lane.mayFollow(C0)).toBe(true)
    fixture.config = fakeChain({ chain: 'c0', servers: ['n1', 'n2'], epoch: 2 })
    expect(fixture.lane.mayFollow(C0)).toBe(false)
    fixture.forwarded.get('a')?.(WRITTEN)
    fixture.write('b')
    expect([...fixture.forwarded.keys()]).toEqual(['a'])
    expect([...fixture.local.keys()]).toEqual(['b'])
  })

  test('no write may follow a forwarded one while the client that forwards them is nearly full', () => {
    const fixture = new LaneFixture()
    fixture.config = fakeChain({ chain: 'c0', servers: ['n2'] })
    fixture.write('a')
    expect(fixture.lane.mayFollow(C0)).toBe(true)
    fixture.hasRoom = false
    expect(fixture.lane.mayFollow(C0)).toBe(false)
  })
})
