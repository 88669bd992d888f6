/**
 * The first line of a script, such as `#!lua flags=no-writes`, in which the script declares what it needs.
 */

import { splitInlineCommand } from '../resp/inline-command.ts'
import { ReplyError } from '../resp/reply-error.ts'

/** A script was refused before it started to run. */
export class ScriptRefusedError extends ReplyError {}

const LINE_BYTES_MAX = 64 * 1024
const SCRIPT_FLAGS = ['no-writes', 'allow-oom', 'allow-stale', 'no-cluster', 'allow-cross-slot-keys'] as const
type ScriptFlag = (typeof SCRIPT_FLAGS)[number]

/**
 * Parses the flags in the shebang line of a script.
 *
 * @returns null for a script without a shebang line. Such a script is limited only by its keys and its user.
 * @throws {ScriptRefusedError} the line is invalid.
 */
export function parseScriptFlags(source: string): ReadonlySet<ScriptFlag> | null {
  if (!source.startsWith('#!')) return null
  const end = source.indexOf('\n')
  if (end < 0 || end > LINE_BYTES_MAX) throw new ScriptRefusedError('ERR Invalid script shebang')
  const [engine, ...options] = splitInlineCommand(source.slice(0, end)) ?? []
  if (engine === undefined) throw new ScriptRefusedError('ERR Invalid engine in script shebang')
  if (engine !== '#!lua') throw new ScriptRefusedError(`ERR Unexpected engine in script shebang: ${engine}`)
  const flags = new Set<ScriptFlag>()
  for (const option of options) {
    if (!option.startsWith('flags='))
      throw new ScriptRefusedError(`ERR Unknown lua shebang option: ${option}`)
    const names = option.slice('flags='.length)
    if (names === '') continue
    for (const name of names.split(',')) {
      const flag = SCRIPT_FLAGS.find((known) => known === name)
      if (flag === undefined) throw new ScriptRefusedError(`ERR Unexpected flag in script shebang: ${name}`)
      flags.add(flag)
    }
  }
  return flags
}

/** Removes the shebang line but keeps its line break, so that line numbers stay correct. */
export const withoutShebang = (source: string): string =>
  source.startsWith('#!') ? source.slice(source.indexOf('\n')) : source
