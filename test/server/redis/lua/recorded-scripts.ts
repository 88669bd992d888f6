/**
 * Reads and writes text files of Lua scripts with the replies that Redis 7.0.15 gave. A block in such a file
 * has the script's keys and arguments (optional), the script, a line `----`, and the reply in RESP2. If the
 * reply in RESP3 differs, it follows after a line `---- RESP3`.
 */
import { readFileSync, writeFileSync } from 'node:fs'

export interface RecordedScript {
  readonly source: string
  readonly keys: readonly string[]
  readonly args: readonly string[]
  /** Replies in RESP2 and RESP3. */
  readonly replies: readonly [string, string]
}

const REPLY = '\n----\n'
const REPLY_3 = '\n---- RESP3\n'

export function readScripts(file: URL): RecordedScript[] {
  return readFileSync(file, 'utf8').trimEnd().split('\n\n').map(readBlock)
}

function readBlock(block: string): RecordedScript {
  const [script = '', replies = ''] = block.split(REPLY)
  const [reply2 = '', reply3 = reply2] = replies.split(REPLY_3)
  const lines = script.split('\n').filter((line) => !line.startsWith('# '))
  const words = (name: string) =>
    lines.filter((line) => line.startsWith(`${name} `)).flatMap((line) => line.slice(5).split(' '))
  return {
    source: lines.filter((line) => !/^(KEYS|ARGV) /.test(line)).join('\n'),
    keys: words('KEYS'),
    args: words('ARGV'),
    replies: [reply2, reply3],
  }
}

/** Rewrites the file with these replies in RESP2 and RESP3. Review the diff before you commit it. */
export function writeReplies(file: URL, replies: readonly (readonly [string, string])[]): void {
  const blocks = readFileSync(file, 'utf8').trimEnd().split('\n\n')
  const written = blocks.map((block, index) => {
    const [reply2 = '', reply3 = ''] = replies[index] ?? []
    return `${block.split(REPLY)[0]}${REPLY}${reply2}${reply3 === reply2 ? '' : `${REPLY_3}${reply3}`}`
  })
  writeFileSync(file, `${written.join('\n\n')}\n`)
}

/** Formats a reply as readable lines. Unprintable bytes are written as `\xNN`. */
export const shown = (reply: string): string =>
  reply
    .replace(/\r\n$/, '')
    .split('\r\n')
    .map((line) => (line === '' ? '(empty)' : line.replace(/[^ -~]|\\/g, escaped)))
    .join('\n')

const escaped = (character: string) => `\\x${character.charCodeAt(0).toString(16).padStart(2, '0')}`

/** The files with scripts and their recorded replies. */
export const SCRIPT_FILES = ['scripts.txt', 'libraries.txt', 'applications.txt'].map(
  (name) => new URL(name, import.meta.url),
)
