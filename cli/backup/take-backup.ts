/**
 * Takes a backup. It copies the chains one after another, each as a snapshot at one log position, from one of
 * the chain's serving replicas.
 */

import type { IncomingMessage } from 'node:http'
import { servingMembers } from '../../protocol/chain-config.ts'
import { joinRanges, SLOT_COUNT, slotsIn } from '../../protocol/slots.ts'
import {
  BackupDamagedError,
  type BackupEnd,
  type BackupHead,
  type ChainHead,
  chainEndSchema,
  chainHeadSchema,
  countItems,
  encodeJson,
  FORMAT,
  jsonOf,
  readBlocks,
} from '../../server/backup/format.ts'
import { httpFailureText, httpGet } from '../../transport/http-get.ts'
import type { TlsOptions } from '../../transport/tls-options.ts'
import type { ClusterTree } from '../cluster/cluster-tree.ts'
import { BackupWriter } from './backup-file.ts'
import type { SavedTree } from './saved-znodes.ts'

/** A server that sends nothing for this long counts as failed. */
const SILENT_MS = 30_000
const TRIES = 5
/** Pause before the second try. Each further pause is twice as long. */
const PAUSE_MS = 100

/** A backup restarts if slots move between chains meanwhile, but at most this many times. */
const MOVES_MAX = 20

class SlotsMovedError extends Error {}
/** No server of the cluster can do what was asked, so another try is useless. */
class UnsupportedError extends Error {}

interface TakeOptions {
  /** The header `authorization` for data servers that ask for one. */
  readonly authorization?: string | null
  /** Default: null, no TLS. */
  readonly tls?: TlsOptions | null
  /** The coordinators' znodes. Default: null, the backup has none. */
  readonly znodes?: Pick<SavedTree, 'blocks' | 'count'> | null
  readonly told?: Told
}

export interface Told {
  onBegun?(keys: number): void
  onKeys?(count: number): void
  /** Called when a server fails during the copy. Its chain is then copied again. */
  onTrouble?(text: string): void
}

/** The facts about the cluster that a backup needs. */
export interface BackedUp {
  readonly options: Pick<ClusterTree['options'], 'clusterId'>
  readonly chains: readonly Pick<ClusterTree['chains'][number], 'chain' | 'config'>[]
  readonly servers: ReadonlyMap<string, { readonly host: string; readonly httpPort: number }>
}

export interface TakenBackup {
  readonly path: string
  readonly bytes: number
  readonly chains: readonly ChainHead[]
  /** Number of the coordinators' znodes. */
  readonly znodes: number
  readonly end: BackupEnd
}

/**
 * @param look - reads the cluster from the coordinators; called again before each try.
 * @throws if a chain could not be copied. No file is left then.
 */
export async function takeBackup(
  path: string,
  look: () => Promise<BackedUp>,
  options: TakeOptions = {},
): Promise<TakenBackup> {
  for (let tries = 1; ; tries++) {
    try {
      return await takeOnce(path, look, options)
    } catch (error) {
      if (!(error instanceof SlotsMovedError) || tries === MOVES_MAX) throw error
      options.told?.onTrouble?.(error.message)
    }
  }
}

async function takeOnce(
  path: string,
  look: () => Promise<BackedUp>,
  { authorization = null, tls = null, znodes = null, told = {} }: TakeOptions,
): Promise<TakenBackup> {
  const tree = await look()
  const chains = tree.chains.map(({ chain }) => chain)
  if (chains.length === 0) throw new Error('the cluster has no chains yet: there is nothing to back up')
  const { clusterId } = tree.options
  const begunAt = new Date().toISOString()
  const head: BackupHead = { format: FORMAT, clusterId, begunAt, chains }
  const writer = await BackupWriter.create(path, znodes === null ? head : { ...head, znodes: znodes.count })
  try {
    for (const block of znodes?.blocks ?? []) await writer.write(encodeJson('znodes', block))
    const heads: ChainHead[] = []
    for (const chain of chains)
      heads.push(await copyChain(writer, { chain, clusterId, look, authorization, tls, told }))
    checkSlots(heads)
    const end = await writer.finish()
    return { path, bytes: writer.bytes, chains: heads, znodes: znodes?.count ?? 0, end }
  } catch (error) {
    await writer.abandon()
    throw error
  }
}

/** @throws if slots moved between two chains during the backup, so that keys may be missing or duplicated. */
function checkSlots(heads: readonly ChainHead[]): void {
  if (heads.some(({ slots }) => slots === undefined)) return
  const all = heads.flatMap(({ slots = [] }) => slots)
  if (slotsIn(all) !== SLOT_COUNT || slotsIn(joinRanges(all)) !== SLOT_COUNT)
    throw new SlotsMovedError('slots were moved between chains while they were copied')
}

interface Copy {
  readonly chain: string
  readonly clusterId: string
  readonly look: () => Promise<BackedUp>
  readonly authorization: string | null
  readonly tls: TlsOptions | null
  readonly told: Told
}

async function copyChain(writer: BackupWriter, copy: Copy): Promise<ChainHead> {
  const { chain, look, told } = copy
  writer.beginChain()
  let problem = 'no member of it serves'
  for (let tries = 0; tries < TRIES; tries++) {
    if (tries > 0) await new Promise((resolve) => setTimeout(resolve, PAUSE_MS * 2 ** (tries - 1)))
    const tree = await look()
    if (!tree.chains.some((one) => one.chain === chain)) throw new SlotsMovedError(`${chain} was removed`)
    for (const server of sourcesOf(tree, chain)) {
      try {
        return await copyFrom(writer, server, copy)
      } catch (error) {
        if (error instanceof UnsupportedError || (error as NodeJS.ErrnoException).code === 'ENOSPC')
          throw error
        problem = `${server.name}: ${(error as Error).message.trim()}`
        told.onTrouble?.(`${chain} from ${problem}`)
        writer.rewind()
      }
    }
  }
  throw new Error(`${chain} could not be copied. The last try, ${problem}`)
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
export function sourcesOf({ chains, servers }: BackedUp, chain: string): Source[] {
  const config = chains.find((found) => found.chain === chain)?.config ?? null
  const members = config === null ? [] : servingMembers(config).toReversed()
  return members.flatMap(({ server }): Source[] => {
    const registration = servers.get(server)
    if (registration === undefined || registration.httpPort === 0) return []
    return [{ name: server, host: registration.host, httpPort: registration.httpPort }]
  })
}

async function copyFrom(writer: BackupWriter, source: Source, copy: Copy): Promise<ChainHead> {
  const { chain, clusterId, told } = copy
  const response = await askServer(
    source,
    `/backup?chain=${encodeURIComponent(chain)}&format=${FORMAT}`,
    copy,
  )
  let head: ChainHead | null = null
  let [items, keys] = [0, 0]
  for await (const block of readBlocks(response)) {
    if (block.type === 'chain') {
      head = jsonOf(chainHeadSchema, block)
      if (head.chain !== chain || head.clusterId !== clusterId)
        throw new BackupDamagedError(`it sent ${head.chain} of the cluster ${head.clusterId}`)
      told.onBegun?.(head.keys)
    }
    if (block.type === 'items') {
      const count = countItems(block.payload)
      items += count.items
      keys += count.keys
      told.onKeys?.(count.keys)
    }
    await writer.write(block.bytes)
    if (block.type !== 'chain-end') continue
    const end = jsonOf(chainEndSchema, block)
    if (head === null || end.items !== items || head.keys !== keys)
      throw new BackupDamagedError(`${items} items came, of ${end.items}`)
    writer.addItems(items)
    return head
  }
  throw new BackupDamagedError('the connection broke')
}

/** @throws if the server refuses. The message is the server's reason. */
export async function askServer(
  { host, httpPort: port }: Omit<Source, 'name'>,
  path: string,
  { authorization, tls }: Pick<Copy, 'authorization' | 'tls'>,
): Promise<IncomingMessage> {
  const response = await new Promise<IncomingMessage>((resolve, reject) => {
    const request = httpGet({ host, port, path, authorization, tls }, resolve)
    request.setTimeout(SILENT_MS, () => request.destroy(new Error(`nothing came for ${SILENT_MS} ms`)))
    request.on('error', (error) => reject(new Error(httpFailureText(error, tls), { cause: error })))
  })
  if (response.statusCode === 200) return response
  let text = ''
  for await (const chunk of response.setEncoding('utf8')) text += chunk
  throw response.statusCode === 501 ? new UnsupportedError(text.trim()) : new Error(text)
}
