/** Facts about the process and its machine, for ZooKeeper's admin commands such as `envi` and `conf`. */

import fs from 'node:fs'
import os from 'node:os'
import { join } from 'node:path'
import { bracketedHost } from '../../protocol/address.ts'
import { SUPPORTED_PROTOCOL_VERSIONS } from '../../protocol/versions.ts'
import { packageVersion } from '../../runtime/package-version.ts'
import { residentBytes } from '../../runtime/resident-bytes.ts'
import { diskSpaceAt } from '../../storage/files/disk-space.ts'
import { DESCRIPTORS_MAX } from '../../transport/descriptor-limits.ts'
import { listReachedLimits } from '../../transport/reached-limits.ts'
import { placeholderElectionPort } from '../znodes/ensemble-rows.ts'
import type { NameValuePairs, ProcessFacts } from '../zookeeper/server-view.ts'
import { zookeeperListenerLimits } from './listener-limits.ts'
import { type CoordinatorOptions, type EnsembleMember, findOwnMember, parseMemberNumber } from './options.ts'
import { snapshotsDirectoryIn } from './snapshot-files.ts'

const walPath = ({ data }: CoordinatorOptions) => data.wal.directory
const snapshotsPath = ({ data }: CoordinatorOptions) => snapshotsDirectoryIn(data.path)

/** Returns the functions that read the facts. They run each time that an admin command needs them. */
export function createProcessFacts(
  options: CoordinatorOptions,
  { clientPort, isDamaged }: { readonly clientPort: () => number; readonly isDamaged: () => boolean },
): ProcessFacts {
  return {
    configuration: () => configurationLines(options, clientPort()),
    environment: () => [
      ['host.name', os.hostname()],
      ['node.version', process.version],
      ['catenary.version', packageVersion()],
      ['catenary.protocol.version', SUPPORTED_PROTOCOL_VERSIONS.newest],
      ...(options.httpPort ? [['catenary.http.port', options.httpPort()] as const] : []),
      ...(isDamaged() ? [['catenary.files', 'damaged'] as const] : []),
      ...reachedLimitLines(),
      ['disk.free', `${megabytes(diskSpaceAt(options.data.path).freeBytes)}MB`],
      ['os.name', os.type()],
      ['os.arch', os.arch()],
      ['os.version', os.release()],
      ['user.dir', process.cwd()],
      ['os.memory.free', `${megabytes(os.freemem())}MB`],
      ['os.memory.max', `${megabytes(os.totalmem())}MB`],
      ['process.memory', `${megabytes(residentBytes())}MB`],
    ],
    snapshotDirectoryBytes: () => directoryBytes(snapshotsPath(options)),
    logDirectoryBytes: () => directoryBytes(walPath(options)),
    fileDescriptors,
  }
}

/** Returns the line that tells `health` of reached limits. It names no client, because `envi` needs no login. */
function reachedLimitLines(): NameValuePairs {
  const reached = listReachedLimits().map(({ client: _, ...rest }) => rest)
  return reached.length === 0 ? [] : [['catenary.limits.reached', JSON.stringify(reached)]]
}

/** Returns the number of open file descriptors and their limit (0 if unknown), or null without `/proc`. */
function fileDescriptors(): { readonly open: number; readonly max: number } | null {
  const open = fileNamesIn('/proc/self/fd').length
  return open === 0 ? null : { open, max: DESCRIPTORS_MAX ?? 0 }
}

/** Returns the lines of `conf`. The members are those of the options, so a later `reconfig` does not show. */
function configurationLines(options: CoordinatorOptions, clientPort: number): NameValuePairs {
  const { sessionTimeout, maxClientConnections, packetBytesMax, tickMs } = zookeeperListenerLimits(options)
  return [
    ['clientPort', clientPort],
    ['dataDir', snapshotsPath(options)],
    ['dataDirSize', directoryBytes(snapshotsPath(options))],
    ['dataLogDir', walPath(options)],
    ['dataLogSize', directoryBytes(walPath(options))],
    ['tickTime', tickMs],
    ['maxClientCnxns', maxClientConnections],
    ['minSessionTimeout', sessionTimeout.minMs],
    ['maxSessionTimeout', sessionTimeout.maxMs],
    ['jute.maxbuffer', packetBytesMax],
    ['serverId', parseMemberNumber(options.id)],
    ['peerPort', findOwnMember(options).peerPort],
    ...options.members.map(serverLine),
  ]
}

/** Returns a member as ZooKeeper's configuration file lists it. */
function serverLine({ id, host, peerPort, clientPort }: EnsembleMember): NameValuePairs[number] {
  const peer = `${bracketedHost(host)}:${peerPort}:${placeholderElectionPort(peerPort)}`
  return [`server.${parseMemberNumber(id)}`, `${peer}:participant;${bracketedHost(host)}:${clientPort}`]
}

const megabytes = (bytes: number) => Math.round(bytes / (1024 * 1024))

/**
 * Returns the total size of the files in a directory, without the files in its subdirectories. A file that is
 * deleted meanwhile counts as 0.
 */
function directoryBytes(directory: string): number {
  let bytes = 0
  for (const name of fileNamesIn(directory)) {
    bytes += fs.statSync(join(directory, name), { throwIfNoEntry: false })?.size ?? 0
  }
  return bytes
}

function fileNamesIn(directory: string): readonly string[] {
  try {
    return fs.readdirSync(directory)
  } catch {
    return [] // the directory is missing or unreadable, which must not fail an admin command
  }
}
