/** Drives a `ChainWorld` without faults, to set up the state that a test needs. */
import type { ChainConfig } from '../../protocol/chain-config.ts'
import { asEpoch } from '../../protocol/ids.ts'
import type { ChainWorld } from '../support/chain-world.ts'

/** This bound is generous: a chain of a few servers stops sending much earlier. */
const SETTLE_ROUNDS = 30

/** Delivers the messages in flight. No disk write completes. */
export function deliverMessages(world: ChainWorld): void {
  for (const link of world.busyLinks()) link.to.iterate(world.take(link, link.messages.length))
}

/** Delivers all messages, and completes all disk writes. */
export function settle(world: ChainWorld): void {
  for (let round = 0; round < SETTLE_ROUNDS; round++) {
    deliverMessages(world)
    for (const server of world.servers) {
      world.sync(server)
      while (server.synced.length > 0) world.tellSynced(server)
    }
  }
}

/** Publishes the configuration of the next epoch. No server learns of it yet. */
export function publishChange(world: ChainWorld, change: Partial<ChainConfig>): void {
  world.publish({ ...world.config, ...change, epoch: asEpoch(world.config.epoch + 1) })
}

/** Tells every server the newest configuration, and lets the chain settle. */
export function announceConfig(world: ChainWorld): void {
  for (const server of world.servers) world.tellConfig(server)
  settle(world)
}
