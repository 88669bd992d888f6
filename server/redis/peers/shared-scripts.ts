/**
 * Lets every proxy run a script that any server knows. A loaded script is sent to the other proxies, so that
 * it outlives its server. A proxy that still lacks a script, as after a restart, asks the others for it.
 */
import { isProxyWithPeers, type RedisListenerServices } from '../connection/session.ts'
import { SHA1_HEX_LENGTH } from '../programs/sha1.ts'
import { askOthersIfPossible, type ListenerTask } from './listener-tasks.ts'

/** Loads a script and returns its hash. The script counts against the quota of the user `owner`. */
export const KEEP_SCRIPT: ListenerTask<{ source: string; owner: string }, string> = {
  name: 'keep-script',
  run: ({ programServices }, { source, owner }) => programServices.scripts.load(source, owner),
}

export const FLUSH_SCRIPTS: ListenerTask<null, void> = {
  name: 'flush-scripts',
  changesState: true,
  run: ({ programServices }) => programServices.scripts.flush(),
}

export const HAS_SCRIPTS: ListenerTask<string[], boolean[]> = {
  name: 'has-scripts',
  run: ({ programServices }, hashes) =>
    hashes.map((hash) => programServices.scripts.sourceOf(hash) !== undefined),
}

const FIND_SCRIPT: ListenerTask<string, string | null> = {
  name: 'find-script',
  run: ({ programServices }, hash) => programServices.scripts.sourceOf(hash) ?? null,
}

export const SCRIPT_TASKS = [KEEP_SCRIPT, FLUSH_SCRIPTS, HAS_SCRIPTS, FIND_SCRIPT]

/** Whether this is a proxy that lacks a script which another server may have. */
export const mayFindScriptElsewhere = (listener: RedisListenerServices, hash: string): boolean =>
  hash.length === SHA1_HEX_LENGTH &&
  listener.programServices.scripts.sourceOf(hash) === undefined &&
  isProxyWithPeers(listener)

/** Copies a script from another server, if a ready one has it. */
export async function fetchScript(listener: RedisListenerServices, hash: string): Promise<void> {
  const source = (await askOthersIfPossible(listener, FIND_SCRIPT, hash)).find((found) => found !== null)
  if (source !== undefined) listener.programServices.scripts.addEvaluated(source)
}
