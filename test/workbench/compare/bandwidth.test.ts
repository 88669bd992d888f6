import { expect, test } from 'vitest'
import {
  type NetworkConditions,
  parseNetworkConditions,
} from '../../../workbench/compare/description/network.ts'
import { BandwidthLimiter } from '../../../workbench/compare/links/bandwidth.ts'

const networkWith = (...links: string[]): NetworkConditions =>
  parseNetworkConditions({ replicas: 3, clients: 1, delayMs: 0, megabits: null, sites: [], links })

/** In these tests, 8 Mbit/s are 1000 bytes in a millisecond. */
function createLimiter(...links: string[]) {
  const sentMs: Record<string, number> = {}
  const bandwidth = new BandwidthLimiter<string>((item, atMs) => {
    sentMs[item] = Number(atMs.toFixed(6))
  })
  bandwidth.setNetwork(networkWith(...links), 0)
  const send = (item: string, [from = '', to = '']: string[], bytes: number, atMs = 0) => {
    const flow = bandwidth.open({ from, to })
    bandwidth.send(flow, { item, bytes }, atMs)
    return flow
  }
  /** Runs until everything is sent. Returns for each item the time in milliseconds at which it was sent. */
  const finish = () => {
    while (Number.isFinite(bandwidth.nextMs)) bandwidth.advance(bandwidth.nextMs)
    return sentMs
  }
  return { bandwidth, send, finish }
}

test('a host shares its bandwidth among its connections, in each direction by itself', () => {
  const { send, finish } = createLimiter('n1=8Mbit')
  send('to n2', ['n1', 'n2'], 1000)
  send('to n3', ['n1', 'n3'], 3000)
  send('from n2', ['n2', 'n1'], 1000)
  send('elsewhere', ['n2', 'n3'], 1000)
  expect(finish()).toEqual({ 'to n2': 2, 'to n3': 4, 'from n2': 1, elsewhere: 0 })
})

test('a heartbeat waits behind its own connection, and not behind another', () => {
  const { bandwidth, send, finish } = createLimiter('n1=8Mbit')
  const bulk = send('bulk', ['n1', 'n2'], 1e6)
  bandwidth.send(bulk, { item: 'behind', bytes: 50 }, 10)
  send('beside', ['n1', 'n2'], 50, 10)
  expect(finish()).toEqual({ beside: 10.1, bulk: 1000.05, behind: 1000.1 })
})

test('what a narrow link cannot use goes to the other connections of the host', () => {
  const { send, finish } = createLimiter('n1=8Mbit', 'n1-n2=2Mbit')
  send('narrow', ['n1', 'n2'], 1000)
  send('wide', ['n1', 'n3'], 3000)
  expect(finish()).toEqual({ narrow: 4, wide: 4 })
})

test('a new network applies to the bytes that wait', () => {
  const { bandwidth, send, finish } = createLimiter('n1=8Mbit', 'n2=8Mbit')
  send('faster', ['n1', 'n3'], 5000)
  send('freed', ['n2', 'client1'], 5000)
  bandwidth.setNetwork(networkWith('n1=16Mbit'), 1)
  expect(finish()).toEqual({ faster: 3, freed: 1 })
})
