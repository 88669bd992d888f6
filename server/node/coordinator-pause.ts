/**
 * Lets a forced recovery work on the coordinator of a running node. This is needed in Kubernetes, where
 * stopping the node would also end the container in which the recovery command runs.
 *
 * 1. The command locks the folder `recovery` in the node's directory, and creates the file `requested` there.
 * 2. The node ends its coordinator, and renames the file to `paused`.
 * 3. The command does its work, and deletes the file. The node starts its coordinator again.
 *
 * The file counts only while the folder is locked, and the lock ends with the command. The node itself never
 * recovers anything. So neither a restart nor a copy of the directory repeats a recovery.
 */
import { existsSync, mkdirSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { basename, dirname, join, resolve } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Logger } from '../../runtime/logger.ts'
import { readSecretFile } from '../../runtime/security/secret.ts'
import { openProcessTls } from '../../runtime/security/tls.ts'
import { deriveZnodeAuthAndAcl } from '../../runtime/security/znode-access.ts'
import { isDirectoryLocked, lockDirectory } from '../../storage/directory/directory-lock.ts'
import { NodeDirectory } from './node-directory.ts'
import { withTemporarySession } from './sessions.ts'

/** How often the node and the command look for each other's next step. */
export const PAUSE_POLL_MS = 250
/** The coordinators count as having no majority if none answers in this time, which covers an election. */
const MAJORITY_TIMEOUT_MS = 10_000
/** The longest wait for the node to end its coordinator, and for that coordinator to serve again. */
const NODE_TIMEOUT_MS = 60_000

/** Returns the running node whose coordinator has this directory, or null if there is no such node. */
export function findRunningNode(coordinatorPath: string): NodeDirectory | null {
  const path = resolve(coordinatorPath)
  const nodePath = dirname(path)
  const belongsToNode =
    basename(path) === 'coordinator' && existsSync(path) && existsSync(join(nodePath, 'node.json'))
  return belongsToNode && isDirectoryLocked(nodePath) ? new NodeDirectory(nodePath) : null
}

/**
 * Runs `recover` while the coordinator of a running node is paused, and waits until it serves again.
 * @throws if the coordinators have a majority, as they do after a recovery at this node or at another.
 */
export async function recoverAtRunningNode<Result>(
  directory: NodeDirectory,
  logger: Logger,
  recover: () => Promise<Result>,
): Promise<Result> {
  const { folder } = pauseFiles(directory)
  const { coordinators, clusterId, host, tlsFiles } = directory.state
  const secret = readSecretFile(directory.secretFile)
  const tls = await openProcessTls(tlsFiles, { secret, host, logger })
  const access = { ...deriveZnodeAuthAndAcl(secret), ...(tls && { tls: tls.dial }) }
  const hasMajorityWithin = async (timeoutMs: number) => {
    const session = { members: coordinators, clusterId, access, timeoutMs }
    return (await withTemporarySession(session, (client) => client.sync())) !== null
  }
  mkdirSync(folder, { recursive: true, mode: 0o700 })
  const lock = lockDirectory(folder)
  try {
    endPause(directory) // an earlier command may have been killed
    // This check comes before the pause, which could itself take the majority away.
    if (await hasMajorityWithin(MAJORITY_TIMEOUT_MS))
      throw new Error(
        'the coordinators have a majority, so they need no recovery: nothing was changed. See `catenary health`',
      )
    const result = await requestPause(directory)
      .then(recover)
      .finally(() => endPause(directory))
    if (await hasMajorityWithin(NODE_TIMEOUT_MS)) return result
    throw new Error('the coordinator was recovered, but does not serve yet: see the log of its node')
  } finally {
    lock.release()
    tls?.close()
  }
}

/** Whether a running command wants the coordinator paused. The request of a killed command is deleted. */
export function isPauseWanted(directory: NodeDirectory): boolean {
  const { folder, requested, paused } = pauseFiles(directory)
  if (!existsSync(requested) && !existsSync(paused)) return false
  if (isDirectoryLocked(folder)) return true
  endPause(directory)
  return false
}

/** Tells the command that the coordinator has ended. */
export function confirmPause(directory: NodeDirectory): void {
  const { requested, paused } = pauseFiles(directory)
  if (existsSync(requested)) renameSync(requested, paused)
}

async function requestPause(directory: NodeDirectory): Promise<void> {
  const { requested, paused } = pauseFiles(directory)
  writeFileSync(requested, '', { mode: 0o600 })
  const endMs = performance.now() + NODE_TIMEOUT_MS
  while (!existsSync(paused)) {
    if (performance.now() > endMs)
      throw new Error(
        `the node in ${directory.path} has not paused its coordinator in ${NODE_TIMEOUT_MS / 1000} s: nothing was changed. It may hang, or run an earlier release. Stop or restart it, and repeat the command`,
      )
    await sleep(PAUSE_POLL_MS)
  }
}

function endPause(directory: NodeDirectory): void {
  const { requested, paused } = pauseFiles(directory)
  for (const file of [requested, paused]) rmSync(file, { force: true })
}

function pauseFiles({ path }: NodeDirectory) {
  const folder = join(path, 'recovery')
  return { folder, requested: join(folder, 'requested'), paused: join(folder, 'paused') }
}
