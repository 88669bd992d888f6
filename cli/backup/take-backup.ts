/**
 * Takes a backup. It copies the chains one after another, each as a snapshot at one log position, from one of
 * the chain's serving replicas. If no member can confirm that it has all acknowledged writes, the operator
 * may allow a stale backup, which takes the newest copy that is left.
 */

import type { IncomingMessage } from 'node:http'
import { setTimeout as sleep } from 'node:timers/promises'
import { isDeepStrictEqual } from 'node:util'
import { servingMembers } from '../../protocol/chain-config.ts'
import { countSlots, mergeRanges, SLOT_COUNT, type SlotRange } from '../../protocol/slots.ts'
import type { DataServerStatus } from '../../protocol/status.ts'
import {
  BACKUP_BUSY_STATUS,
  BACKUP_ERROR_TRAILER,
  BACKUP_FORMAT_VERSION,
  BACKUP_FORMAT_WITH_WARNINGS,
  type BackupChainHeader,
  BackupDamagedError,
  type BackupHeader,
  type BackupTrailer,
  backupChainHeaderSchema,
  backupChainTrailerSchema,
  countItemsAndKeysInBlock,
  encodeJsonBlock,
  parseJsonBlock,
  readBlocks,
  type UnfinishedRestore,
} from '../../server/data/backup/format.ts'
import type { ClusterMetadata } from '../../server/node/cluster/cluster-metadata.ts'
import { httpFailureText, httpGet } from '../../transport/http-get.ts'
import type { TlsOptions } from '../../transport/tls-options.ts'
import { OutputError } from '../output/output-file.ts'
import { checkChainEnd } from './backup-file.ts'
import { BackupWriter } from './backup-writer.ts'
import { assignSlots, type BackupSource, listStaleSources } from './stale-copies.ts'
import type { ZnodeBackup } from './znode-backup.ts'

/** A server that sends nothing for this long counts as failed. */
const IDLE_TIMEOUT_MS = 30_000
const CHAIN_TRIES_MAX = 5
/** Pause before the second try. Each further pause is twice as long. */
const FIRST_RETRY_PAUSE_MS = 100

/** A backup begins anew if the cluster changes meanwhile. It gives up after this many tries. */
const BACKUP_TRIES_MAX = 20

const HTTP_OK = 200
const HTTP_FORBIDDEN = 403
const HTTP_NOT_IMPLEMENTED = 501

/** Slots have moved between chains, or a restore has begun. */
class ClusterChangedError extends Error {}
/** No member of a chain has confirmed that it has all acknowledged writes. */
export class UnconfirmedError extends Error {}
/** A server has too many backups running, or cannot check the login yet. */
class BusyError extends Error {}
/** No server of the cluster can or may do what was asked, so another try is useless. */
class BackupRefusedError extends Error {}

export interface TakeOptions {
  /** The value of the HTTP header `authorization`, for data servers that require a login. */
  readonly authorization?: string | null
  /** Default: null, no TLS. */
  readonly tls?: TlsOptions | null
  /** The coordinators' znodes. Default: null, the backup has none. */
  readonly znodes?: ZnodeBackup | null
  /** Reads which restores into the cluster have not ended. Default: none are known. */
  readonly readRestores?: () => Promise<readonly UnfinishedRestore[]>
  /** Allows a stale backup. It returns the statuses of all data servers that answer. */
  readonly findSurvivors?: () => Promise<readonly DataServerStatus[]>
  readonly callbacks?: BackupProgressCallbacks
}

export interface BackupProgressCallbacks {
  /** Called with the number of keys in each block that arrives, also if its chain is later copied again. */
  onKeys?(count: number): void
  /** Called with the reason why a chain, or the entire backup, has to be copied again. */
  onTrouble?(text: string): void
}

/** The facts about the cluster that a backup needs. */
export interface BackupClusterInfo {
  readonly options: Pick<ClusterMetadata['options'], 'clusterId' | 'protocolVersion'>
  readonly chains: readonly Pick<ClusterMetadata['chains'][number], 'chain' | 'config'>[]
  readonly servers: ReadonlyMap<string, { readonly host: string; readonly httpPort: number }>
}

/** The output of `catenary backup --json`. `head` and `end` are named after their blocks. */
export interface BackupResult {
  readonly path: string
  readonly head: BackupHeader
  readonly bytes: number
  readonly chains: readonly BackupChainHeader[]
  /** Number of the coordinators' znodes. */
  readonly znodes: number
  readonly end: BackupTrailer
}

/**
 * Copies all chains into one backup.
 * @param path - a new file, a pipe, or `-` for the standard output.
 * @param readCluster - reads the cluster from the coordinators; called again before each try.
 * @throws if a chain could not be copied. No file is left then.
 */
export async function takeBackup(
  path: string,
  readCluster: () => Promise<BackupClusterInfo>,
  options: TakeOptions = {},
): Promise<BackupResult> {
  const writer = new BackupWriter(path)
  // The first try is for a confirmed backup. Once the survivors are known, every try is for a stale one.
  let survivors: readonly DataServerStatus[] | null = null
  try {
    for (let tries = 1; ; tries++) {
      try {
        return { path, ...(await takeOnce(writer, readCluster, options, survivors)) }
      } catch (error) {
        // The first block of the file says whether it is stale, so a stale backup begins anew.
        if (error instanceof UnconfirmedError && options.findSurvivors !== undefined)
          survivors = await options.findSurvivors()
        else if (!(error instanceof ClusterChangedError) || tries >= BACKUP_TRIES_MAX) throw error
        options.callbacks?.onTrouble?.(error.message)
      }
    }
  } finally {
    writer.close()
  }
}

/** @param survivors - the servers that a stale backup may copy. Null if the backup must be confirmed. */
async function takeOnce(
  writer: BackupWriter,
  readCluster: () => Promise<BackupClusterInfo>,
  {
    authorization = null,
    tls = null,
    znodes = null,
    readRestores = async () => [],
    callbacks = {},
  }: TakeOptions,
  survivors: readonly DataServerStatus[] | null,
): Promise<Omit<BackupResult, 'path'>> {
  const cluster = await readCluster()
  const isStale = survivors !== null
  const allChains = cluster.chains.map(({ chain }) => chain)
  if (allChains.length === 0) throw new Error('the cluster has no chains yet: there is nothing to back up')
  const chains = allChains.filter((chain) => !isStale || listStaleSources(survivors, chain).length > 0)
  if (chains.length === 0)
    throw new Error(`no server that answers has a complete copy of ${allChains.join(' or ')}`)
  const chainsLeftOut = allChains.filter((chain) => !chains.includes(chain))

  const restores = await readRestores()
  const { clusterId } = cluster.options
  const header: BackupHeader = {
    format: isStale || restores.length > 0 ? BACKUP_FORMAT_WITH_WARNINGS : BACKUP_FORMAT_VERSION,
    clusterId,
    begunAt: new Date().toISOString(),
    chains,
    ...(znodes !== null && { znodes: znodes.count }),
    ...(znodes !== null && znodes.refused.length > 0 && { znodesLeftOut: znodes.refused.length }),
    ...(isStale && { isStale: true, chainsLeftOut }),
    ...(restores.length > 0 && { unfinishedRestores: [...restores] }),
  }

  writer.begin(header)
  for (const block of znodes?.blocks ?? []) writer.write(encodeJsonBlock('znodes', block))
  const chainHeaders: BackupChainHeader[] = []
  for (const chain of chains) {
    const copy = { chain, clusterId, readCluster, authorization, tls, callbacks }
    writer.beginChain()
    if (isStale) chainHeaders.push(await copyChainAllowingStale(writer, copy, survivors))
    else chainHeaders.push(await copyChain(writer, copy, CHAIN_TRIES_MAX))
  }

  checkSlots(
    chainHeaders,
    chainsLeftOut.flatMap((chain) => assignSlots(cluster.chains).get(chain) ?? []),
  )
  // All chains are copied, so ignore a failure of the coordinators rather than discard the backup.
  if (restores.length === 0 && (await readRestores().catch(() => [])).length > 0)
    throw new ClusterChangedError('a restore has begun while the chains were copied')
  const end = await writer.finish()
  return { head: header, bytes: writer.bytes, chains: chainHeaders, znodes: znodes?.count ?? 0, end }
}

/**
 * Checks that each slot is in exactly one copied chain, or among those of the chains that were `leftOut`.
 * @throws if slots moved between two chains during the backup, so that keys may be missing or duplicated.
 */
function checkSlots(chainHeaders: readonly BackupChainHeader[], leftOut: readonly SlotRange[]): void {
  const all = chainHeaders
    .flatMap(({ chain, slots }) => {
      if (slots === undefined) throw new Error(`the copy of ${chain} does not say which slots it has`)
      return slots
    })
    .concat(leftOut)
  if (countSlots(all) !== SLOT_COUNT || countSlots(mergeRanges(all)) !== SLOT_COUNT)
    throw new ClusterChangedError('slots were moved between chains while they were copied')
}

interface ChainCopyOptions {
  readonly chain: string
  readonly clusterId: string
  readonly readCluster: () => Promise<BackupClusterInfo>
  readonly authorization: string | null
  readonly tls: TlsOptions | null
  readonly callbacks: BackupProgressCallbacks
}

/**
 * Copies a chain from a member that confirms that it has all acknowledged writes.
 * @param unavailableTriesMax - the number of tries after which an unavailable chain is given up.
 */
async function copyChain(
  writer: BackupWriter,
  copy: ChainCopyOptions,
  unavailableTriesMax: number,
): Promise<BackupChainHeader> {
  const { chain, readCluster } = copy
  for (let tries = 1; ; tries++) {
    const cluster = await readCluster()
    if (!cluster.chains.some((one) => one.chain === chain))
      throw new ClusterChangedError(`${chain} was removed`)
    const outcome = await copyFromAnySource(writer, listBackupSourceServers(cluster, chain), copy, null)
    if (outcome.type === 'copied') return outcome.header
    if (outcome.type === 'unavailable' && tries >= unavailableTriesMax)
      throw new UnconfirmedError(outcome.message)
    if (tries === CHAIN_TRIES_MAX) throw new Error(outcome.message)
    await sleep(FIRST_RETRY_PAUSE_MS * 2 ** (tries - 1))
  }
}

/** Copies one chain of a stale backup. It takes a confirmed copy if a member can still give one. */
async function copyChainAllowingStale(
  writer: BackupWriter,
  copy: ChainCopyOptions,
  survivors: readonly DataServerStatus[],
): Promise<BackupChainHeader> {
  const confirmed = await copyChain(writer, copy, 1).catch((error: unknown) => {
    if (error instanceof UnconfirmedError) return null
    throw error
  })
  const slots = assignSlots((await copy.readCluster()).chains).get(copy.chain) ?? []
  // A member that has not heard of the end of a slot move leaves out the keys that it has taken over.
  if (confirmed !== null && isDeepStrictEqual(mergeRanges(confirmed.slots ?? []), slots)) return confirmed
  writer.rewind()
  const outcome = await copyFromAnySource(writer, listStaleSources(survivors, copy.chain), copy, slots)
  if (outcome.type !== 'copied') throw new Error(outcome.message)
  return outcome.header
}

type CopyOutcome =
  | { readonly type: 'copied'; readonly header: BackupChainHeader }
  /** Every server has refused, or cannot be reached. */
  | { readonly type: 'unavailable'; readonly message: string }
  /** A server was only busy, or its copy broke off. That is no reason for a stale backup. */
  | { readonly type: 'failed'; readonly message: string }

/**
 * Tries the sources in their order, each once, until one has delivered the chain.
 * @param staleSlots - the slots of a stale copy, or null for a confirmed one.
 */
async function copyFromAnySource(
  writer: BackupWriter,
  sources: readonly BackupSource[],
  copy: ChainCopyOptions,
  staleSlots: readonly SlotRange[] | null,
): Promise<CopyOutcome> {
  const { chain, callbacks } = copy
  const stale = staleSlots === null ? '' : `&stale-slots=${JSON.stringify(staleSlots)}`
  const path = `/backup?chain=${encodeURIComponent(chain)}&format=${BACKUP_FORMAT_VERSION}${stale}`
  let isAnySourceAvailable = false
  let problem = 'none of its members is serving'
  for (const source of sources) {
    try {
      const response = await httpRequestToDataServer(source, path, copy)
      isAnySourceAvailable = true
      return { type: 'copied', header: await copyFromResponse(writer, response, copy) }
    } catch (error) {
      if (error instanceof BackupRefusedError || error instanceof OutputError) throw error
      if (error instanceof BusyError) isAnySourceAvailable = true
      problem = `${source.name}: ${(error as Error).message.trim()}`
      callbacks.onTrouble?.(`${chain} from ${problem}`)
      writer.rewind()
    }
  }
  const type = isAnySourceAvailable ? 'failed' : 'unavailable'
  return { type, message: `${chain} could not be copied. Last attempt: ${problem}` }
}

/**
 * Lists the servers from which a chain can be copied. The tail comes first, because writes reach the tail
 * last, so no other member waits for it.
 */
export function listBackupSourceServers(
  { chains, servers }: BackupClusterInfo,
  chain: string,
): BackupSource[] {
  const config = chains.find((found) => found.chain === chain)?.config ?? null
  const members = config === null ? [] : servingMembers(config).toReversed()
  return members.flatMap(({ server }): BackupSource[] => {
    const registration = servers.get(server)
    if (registration === undefined || registration.httpPort === 0) return []
    return [{ name: server, host: registration.host, httpPort: registration.httpPort }]
  })
}

async function copyFromResponse(
  writer: BackupWriter,
  response: IncomingMessage,
  copy: ChainCopyOptions,
): Promise<BackupChainHeader> {
  const { chain, clusterId, callbacks } = copy
  let header: BackupChainHeader | null = null
  let items = 0
  let keys = 0
  for await (const block of readBlocks(response)) {
    if (block.type === 'chain') {
      header = parseJsonBlock(backupChainHeaderSchema, block)
      if (header.chain !== chain || header.clusterId !== clusterId)
        throw new BackupDamagedError(`it sent ${header.chain} of the cluster ${header.clusterId}`)
    }
    if (block.type === 'items') {
      const count = countItemsAndKeysInBlock(block.payload)
      items += count.items
      keys += count.keys
      callbacks.onKeys?.(count.keys)
    }
    writer.write(block.bytes)
    if (block.type !== 'chain-end') continue
    checkChainEnd(header, parseJsonBlock(backupChainTrailerSchema, block), { items, keys })
    writer.addItems(items)
    return header
  }
  const why = response.trailers[BACKUP_ERROR_TRAILER]
  throw new BackupDamagedError(why === undefined ? 'the connection broke' : decodeURIComponent(why))
}

/** @throws if the server refuses. The message is the server's reason. */
export async function httpRequestToDataServer(
  { host, httpPort: port }: Omit<BackupSource, 'name'>,
  path: string,
  { authorization, tls }: Pick<ChainCopyOptions, 'authorization' | 'tls'>,
): Promise<IncomingMessage> {
  const response = await new Promise<IncomingMessage>((resolve, reject) => {
    const request = httpGet({ host, port, path, authorization, tls }, resolve)
    request.setTimeout(IDLE_TIMEOUT_MS, () =>
      request.destroy(new Error(`no data arrived for ${IDLE_TIMEOUT_MS} ms`)),
    )
    request.on('error', (error) => reject(new Error(httpFailureText(error, tls), { cause: error })))
  })
  if (response.statusCode === HTTP_OK) return response
  let text = ''
  for await (const chunk of response.setEncoding('utf8')) text += chunk
  if (response.statusCode === BACKUP_BUSY_STATUS || 'retry-after' in response.headers)
    throw new BusyError(text)
  if (response.statusCode === HTTP_FORBIDDEN || response.statusCode === HTTP_NOT_IMPLEMENTED)
    throw new BackupRefusedError(text.trim())
  throw new Error(text)
}
