/**
 * Takes a backup from the data directories of a stopped cluster of any release, and changes none of their
 * files. It is the way out of the formats on which this build does not start. No server imports this folder.
 */

import { parseJsonWithSchema } from '../../../protocol/json.ts'
import { CLUSTER_ZNODE_PATHS } from '../../../runtime/cluster-znodes.ts'
import {
  BACKUP_FORMAT_VERSION,
  BACKUP_FORMAT_WITH_WARNINGS,
  type BackupHeader,
  encodeJsonBlock,
  unfinishedRestoreSchema,
} from '../../../server/data/backup/format.ts'
import { BackupWriter } from '../backup-writer.ts'
import type { BackupResult } from '../take-backup.ts'
import { splitIntoBlocks } from '../znode-backup.ts'
import { findProcesses, watchForChanges } from './find-processes.ts'
import { readStoppedCluster, type StoppedCluster } from './stopped-cluster.ts'

interface DirectoryBackupOptions {
  readonly directories: readonly string[]
  /** Whether to go on if acknowledged writes may be missing. */
  readonly allowsStale: boolean
  readonly warn: (text: string) => void
}

/**
 * @param path - a new file, a pipe, or `-` for the standard output.
 * @throws if the backup could not be taken. No file is left then.
 */
export async function backUpDirectories(
  path: string,
  { directories, allowsStale, warn }: DirectoryBackupOptions,
): Promise<BackupResult> {
  using stack = new DisposableStack()
  const processes = directories.flatMap(findProcesses)
  const checkUnchanged = watchForChanges(processes)
  const writer = stack.adopt(new BackupWriter(path), (opened) => opened.close())
  const cluster = readStoppedCluster(processes, stack, (text) => warn(`left out ${text}`))
  const { znodes, chains, doubts } = cluster
  if (doubts.length > 0 && !allowsStale)
    throw new Error(
      `acknowledged writes may be missing: ${doubts.join('; ')}.\n` +
        'Give --directory for each node, server and coordinator of the cluster. If the others are lost, --allow-stale saves the newest copy that is left',
    )
  for (const doubt of doubts) warn(doubt)

  const header = headerOf(cluster)
  writer.begin(header)
  for (const block of splitIntoBlocks(znodes ?? [])) writer.write(encodeJsonBlock('znodes', block))
  for (const { header: chainHeader, blocks } of chains) {
    writer.write(encodeJsonBlock('chain', chainHeader))
    let items = 0
    for (const { bytes, itemCount } of blocks()) {
      if (itemCount > 0) writer.write(bytes)
      items += itemCount
    }
    writer.write(encodeJsonBlock('chain-end', { chain: chainHeader.chain, items }))
    writer.addItems(items)
  }
  checkUnchanged()
  const end = await writer.finish()
  const chainHeaders = chains.map((chain) => chain.header)
  return { path, head: header, bytes: writer.bytes, chains: chainHeaders, znodes: znodes?.length ?? 0, end }
}

function headerOf({ clusterId, znodes, chains, chainsLeftOut, doubts }: StoppedCluster): BackupHeader {
  const isStale = doubts.length > 0
  const unfinishedRestores = (znodes ?? [])
    .filter(({ path }) => path.startsWith(`${CLUSTER_ZNODE_PATHS.restores}/`))
    .flatMap(
      ({ data }) =>
        parseJsonWithSchema(unfinishedRestoreSchema, Buffer.from(data, 'base64').toString()) ?? [],
    )
  return {
    format: isStale || unfinishedRestores.length > 0 ? BACKUP_FORMAT_WITH_WARNINGS : BACKUP_FORMAT_VERSION,
    clusterId,
    begunAt: new Date().toISOString(),
    chains: chains.map(({ header }) => header.chain),
    ...(znodes !== null && { znodes: znodes.length }),
    ...(isStale && { isStale, chainsLeftOut: [...chainsLeftOut] }),
    ...(unfinishedRestores.length > 0 && { unfinishedRestores }),
  }
}
