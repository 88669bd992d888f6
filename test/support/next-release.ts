/**
 * Makes a possible next release out of a copy of this build. It follows "Changing a message" in
 * CONTRIBUTING.md, and adds two fields:
 *
 * - `hint` follows every message. An older reader may ignore it, so it is sent to everybody.
 * - `stamp` is a field of entries. It needs the next version of the protocol, so a head sets it only when the
 *   chain's configuration has that version.
 *
 * Each process logs the first time that it reads one of them.
 */
import { cpSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { SUPPORTED_PROTOCOL_VERSIONS } from '../../protocol/versions.ts'
import { resolvePackageFilePath } from '../../runtime/package-file.ts'

export const NEXT_VERSION = SUPPORTED_PROTOCOL_VERSIONS.newest + 1

/** Returns what a process logs when it first reads a new field. */
export const lineAbout = (field: 'hint' | 'stamp') => JSON.stringify({ level: 30, msg: `read a ${field}` })

/** A change of one compiled module. */
interface Patch {
  readonly file: string
  /** Code to insert at the top of the module. */
  readonly header?: string
  /**
   * Pairs of a text and its replacement. Each text must occur in the module. In a replacement, `$&` stands
   * for the text.
   */
  readonly replace: readonly (readonly [text: string, replacement: string])[]
}

const logOnce = (field: 'hint' | 'stamp') => `
  let isLogged = false
  const logOnce = () => {
    if (!isLogged) console.log('${lineAbout(field)}')
    isLogged = true
  }`

const HINT: readonly Patch[] = [
  {
    file: 'protocol/codec/added-fields.js',
    header: `${logOnce('hint')}
      export const HINT = { tag: 127, isRequired: false, write: (to, text) => to.text(text), read: (from) => from.text() }`,
    replace: [
      ['function skipUnknownFields(reader) {', "$& if (readAddedField(reader, HINT) === 'hint') logOnce();"],
    ],
  },
  {
    file: 'protocol/codec/payloads.js',
    header: "import { HINT, writeAddedField } from './added-fields.js'",
    replace: [['write(to, message);', "$& writeAddedField(to, HINT, 'hint');"]],
  },
  {
    file: 'coordinator/process/peer-messages.js',
    replace: [['...arrays]', "...arrays.map((array) => [...array, 'hint'])]"]],
  },
]

/** The first free bit in the flags byte of an entry. An older reader refuses an entry with this bit. */
const STAMPED = 64

const STAMP: readonly Patch[] = [
  {
    file: 'protocol/versions.js',
    replace: [[`newest: ${SUPPORTED_PROTOCOL_VERSIONS.newest}`, `newest: ${NEXT_VERSION}`]],
  },
  {
    file: 'protocol/codec/entry-codec.js',
    header: logOnce('stamp'),
    replace: [
      [
        'writeOptionalFields(to, entry);',
        `if (entry.stamp !== undefined) { to.byte(${STAMPED}); to.count(entry.stamp) } $&`,
      ],
      [
        'const optional = readOptionalFields(reader);',
        `let stamp
         if (reader.peek(0) === ${STAMPED}) { reader.skip(1); stamp = reader.count(); logOnce() }
         const optional = { stamp, ...readOptionalFields(reader) };`,
      ],
    ],
  },
  {
    file: 'chain/write-path.js',
    header: `import { protocolVersionOf } from '../protocol/chain-config.js'
      const stamped = ({ config }, entry) =>
        protocolVersionOf(config) >= ${NEXT_VERSION} ? { stamp: entry.seq, ...entry } : entry`,
    replace: [['log.push(entry, ', 'log.push(stamped(replica, entry), ']],
  },
]

/** Writes the next release into an empty folder. @returns the program to start. */
export function buildNextRelease(folder: string): string {
  cpSync(resolvePackageFilePath('dist'), join(folder, 'dist'), { recursive: true })
  cpSync(resolvePackageFilePath('package.json'), join(folder, 'package.json'))
  symlinkSync(resolvePackageFilePath('node_modules'), join(folder, 'node_modules'))
  for (const patch of [...HINT, ...STAMP]) apply(join(folder, 'dist', patch.file), patch)
  return join(folder, 'dist', 'cli', 'bundle-entry.js') // main.js would load the bundle, which is not patched
}

function apply(path: string, { file, header = '', replace }: Patch): void {
  let code = readFileSync(path, 'utf8')
  for (const [text, replacement] of replace) {
    if (!code.includes(text)) throw new Error(`${file} no longer contains "${text}": adapt next-release.ts`)
    code = code.replaceAll(text, replacement)
  }
  writeFileSync(path, `${header}\n${code}`)
}
