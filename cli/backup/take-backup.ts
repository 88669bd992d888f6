/**
 * Takes a backup. It copies the chains one after another, each as a snapshot at one log position, from one of
 * the chain's serving replicas.
 */

import type { IncomingMessage } from 'node:http'
import type { ClusterMetadata } from '../../launcher/cluster/cluster-tree.ts'
import { servingMembers } from '../../protocol/chain-config.ts'
import { countSlots, mergeRanges, SLOT_COUNT } from '../../protocol/slots.ts'
import {
  BACKUP_ERROR_TRAILER,
  BACKUP_FORMAT_VERSION,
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
} from '../../server/backup/format.ts'
import { httpFailureText, httpGet } from '../../transport/http-get.ts'
import type { TlsOptions } from '../../transport/tls-options.ts'
import { BackupWriteError, BackupWriter } from './backup-writer.ts'
import type { ZnodeBackup } from './znode-backup.ts'

/** A server that sends nothing for this long counts as failed. */
const SILENT_MS = 30_000
const TRIES = 5
/** Pause before the second try. Each further pause is twice as long. */
const PAUSE_MS = 100

/** A backup restarts if slots move between chains meanwhile, but at most this many times. */
const MOVES_MAX = 20

class SlotsMovedError extends Error {}
/** No server of the cluster can or may do what was asked, so another try is useless. */
class RefusedError extends Error {}

interface TakeOptions {
  /** The header `authorization` for data servers that ask for one. */
  readonly authorization?: string | null
  /** Default: null, no TLS. */
  readonly tls?: TlsOptions | null
  /** The coordinators' znodes. Default: null, the backup has none. */
  readonly znodes?: ZnodeBackup | null
  readonly told?: BackupProgressCallbacks
}

export interface BackupProgressCallbacks {
  onBegun?(keys: number): void
  onKeys?(count: number): void
  /** Called when a server fails during the copy. Its chain is then copied again. */
  onTrouble?(text: string): void
}

/** The facts about the cluster that a backup needs. */
export interface BackupClusterInfo {
  readonly options: Pick<ClusterMetadata['options'], 'clusterId'>
  readonly chains: readonly Pick<ClusterMetadata['chains'][number], 'chain' | 'config'>[]
  readonly servers: ReadonlyMap<string, { readonly host: string; readonly httpPort: number }>
}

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
 * @param path - a new file, a pipe, or `-` for the standard output.
 * @param look - reads the cluster from the coordinators; called again before each try.
 * @throws if a chain could not be copied. No file is left then.
 */
export async function takeBackup(
  path: string,
  look: () => Promise<BackupClusterInfo>,
  options: TakeOptions = {},
): Promise<BackupResult> {
  const writer = new BackupWriter(path)
  try {
    for (let tries = 1; ; tries++) {
      try {
        return { path, ...(await takeOnce(writer, look, options)) }
      } catch (error) {
        if (!(error instanceof SlotsMovedError) || tries === MOVES_MAX) throw error
        options.told?.onTrouble?.(error.message)
      }
    }
  } finally {
    writer.close()
  }
}

async function takeOnce(
  writer: BackupWriter,
  look: () => Promise<BackupClusterInfo>,
  { authorization = null, tls = null, znodes = null, told = {} }: TakeOptions,
): Promise<Omit<BackupResult, 'path'>> {
  const metadata = await look()
  const chains = metadata.chains.map(({ chain }) => chain)
  if (chains.length === 0) throw new Error('the cluster has no chains yet: there is nothing to back up')
  const { clusterId } = metadata.options
  const head: BackupHeader = {
    format: BACKUP_FORMAT_VERSION,
    clusterId,
    begunAt: new Date().toISOString(),
    chains,
    ...(znodes !== null && { znodes: znodes.count }),
    ...(znodes !== null && znodes.refused.length > 0 && { znodesLeftOut: znodes.refused.length }),
  }
  writer.begin(head)
  for (const block of znodes?.blocks ?? []) writer.write(encodeJsonBlock('znodes', block))
  const heads: BackupChainHeader[] = []
  for (const chain of chains)
    heads.push(await copyChain(writer, { chain, clusterId, look, authorization, tls, told }))
  checkSlots(heads)
  const end = await writer.finish()
  return { head, bytes: writer.bytes, chains: heads, znodes: znodes?.count ?? 0, end }
}

/** @throws if slots moved between two chains during the backup, so that keys may be missing or duplicated. */
function checkSlots(heads: readonly BackupChainHeader[]): void {
  if (heads.some(({ slots }) => slots === undefined)) return
  const all = heads.flatMap(({ slots = [] }) => slots)
  if (countSlots(all) !== SLOT_COUNT || countSlots(mergeRanges(all)) !== SLOT_COUNT)
    throw new SlotsMovedError('slots were moved between chains while they were copied')
}

interface Copy {
  readonly chain: string
  readonly clusterId: string
  readonly look: () => Promise<BackupClusterInfo>
  readonly authorization: string | null
  readonly tls: TlsOptions | null
  readonly told: BackupProgressCallbacks
}

async function copyChain(writer: BackupWriter, copy: Copy): Promise<BackupChainHeader> {
  const { chain, look, told } = copy
  writer.beginChain()
  let problem = 'none of its members is serving'
  for (let tries = 0; tries < TRIES; tries++) {
    if (tries > 0) await new Promise((resolve) => setTimeout(resolve, PAUSE_MS * 2 ** (tries - 1)))
    const metadata = await look()
    if (!metadata.chains.some((one) => one.chain === chain)) throw new SlotsMovedError(`${chain} was removed`)
    for (const server of listBackupSourceServers(metadata, chain)) {
      try {
        return await copyFrom(writer, server, copy)
      } catch (error) {
        if (error instanceof RefusedError || error instanceof BackupWriteError) throw error
        problem = `${server.name}: ${(error as Error).message.trim()}`
        told.onTrouble?.(`${chain} from ${problem}`)
        writer.rewind()
      }
    }
  }
  throw new Error(`${chain} could not be copied. Last attempt: ${problem}`)
}

interface Source {
  readonly name: string
  readonly host: string
  readonly httpPort: number
}

/**
 * Lists the servers from which a chain can be copied. The tail comes first, because writes reach the tail
 * last, so no other member waits for it.
 */
export function listBackupSourceServers({ chains, servers }: BackupClusterInfo, chain: string): Source[] {
  const config = chains.find((found) => found.chain === chain)?.config ?? null
  const members = config === null ? [] : servingMembers(config).toReversed()
  return members.flatMap(({ server }): Source[] => {
    const registration = servers.get(server)
    if (registration === undefined || registration.httpPort === 0) return []
    return [{ name: server, host: registration.host, httpPort: registration.httpPort }]
  })
}

async function copyFrom(writer: BackupWriter, source: Source, copy: Copy): Promise<BackupChainHeader> {
  const { chain, clusterId, told } = copy
  const response = await httpRequestToDataServer(
    source,
    `/backup?chain=${encodeURIComponent(chain)}&format=${BACKUP_FORMAT_VERSION}`,
    copy,
  )
  let head: BackupChainHeader | null = null
  let [items, keys] = [0, 0]
  for await (const block of readBlocks(response)) {
    if (block.type === 'chain') {
      head = parseJsonBlock(backupChainHeaderSchema, block)
      if (head.chain !== chain || head.clusterId !== clusterId)
        throw new BackupDamagedError(`it sent ${head.chain} of the cluster ${head.clusterId}`)
      told.onBegun?.(head.keys)
    }
    if (block.type === 'items') {
      const count = countItemsAndKeysInBlock(block.payload)
      items += count.items
      keys += count.keys
      told.onKeys?.(count.keys)
    }
    writer.write(block.bytes)
    if (block.type !== 'chain-end') continue
    const end = parseJsonBlock(backupChainTrailerSchema, block)
    if (head === null || end.items !== items || head.keys !== keys)
      throw new BackupDamagedError(`only ${items} of ${end.items} items arrived`)
    writer.addItems(items)
    return head
  }
  const why = response.trailers[BACKUP_ERROR_TRAILER]
  throw new BackupDamagedError(why === undefined ? 'the connection broke' : decodeURIComponent(why))
}

/** @throws if the server refuses. The message is the server's reason. */
export async function httpRequestToDataServer(
  { host, httpPort: port }: Omit<Source, 'name'>,
  path: string,
  { authorization, tls }: Pick<Copy, 'authorization' | 'tls'>,
): Promise<IncomingMessage> {
  const response = await new Promise<IncomingMessage>((resolve, reject) => {
    const request = httpGet({ host, port, path, authorization, tls }, resolve)
    request.setTimeout(SILENT_MS, () => request.destroy(new Error(`no data arrived for ${SILENT_MS} ms`)))
    request.on('error', (error) => reject(new Error(httpFailureText(error, tls), { cause: error })))
  })
  if (response.statusCode === 200) return response
  let text = ''
  for await (const chunk of response.setEncoding('utf8')) text += chunk
  throw [403, 501].includes(response.statusCode ?? 0) ? new RefusedError(text.trim()) : new Error(text)
}
