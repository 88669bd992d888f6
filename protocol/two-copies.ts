/**
 * The *rule of two copies*: a chain that should have three or more members, and has had two, acknowledges no
 * write that only one member has (docs/internals/failover.md#a-lone-member).
 */
import { type ClusterOptions, desiredChainLength } from './cluster.ts'
import type { ChainId, ServerId } from './ids.ts'
import { rebuildsDamagedMembers } from './replication.ts'

/** A shorter chain is exempt, because it could not take a write while any one of its members is out. */
const CHAIN_LENGTH_MIN = 3

/** Whether the rule holds for a chain as soon as two of its members serve. */
export const wantsTwoCopies = (options: ClusterOptions, chain: ChainId): boolean =>
  desiredChainLength(options, chain) >= CHAIN_LENGTH_MIN &&
  rebuildsDamagedMembers(options.replication) &&
  options.oneCopySuffices !== true

/** Tells clients and operators why a chain takes no writes, and the ways out. */
export const describeLoneMember = (chain: ChainId, server: ServerId): string =>
  `${chain} takes no writes, because only ${server} serves it, and a write must be on two disks. ` +
  `Start another node. To write to one disk instead, run \`catenary chain reset ${chain} --to ${server}\`, ` +
  'or `catenary scale --replicas 2 --yes`'
