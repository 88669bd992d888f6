/** Tells the format of a file from its beginning, because a pipe has no name, and extensions are often wrong. */
import { basename } from 'node:path'
import type { DataFile } from '../files/data-file.ts'
import { peek } from '../files/input.ts'
import { INCOMPLETE_EXPORT_LINE, isOwnRecord } from './record.ts'

/** `json` is one array or object, which may span lines. */
export type FileFormat = 'json-lines' | 'json' | 'table' | 'env'

/** JSON that is one value, and a `.env` file, are parsed as a whole. They may have this many bytes. */
export const DOCUMENT_BYTES_MAX = 256 * 1024 * 1024
const HEAD_BYTES = 64 * 1024
/** The beginning of a line that `export` has written. */
const OWN_RECORD = /^\{ *"key(Base64)?" *:/m
const STARTS_WITH_ASSIGNMENT = /^\s*(export +)?(?!sep=)[\w.-]+ *=/

/**
 * @param hasKeyOption - whether `--key` is given, so that the file should hold rows.
 * @returns the format, and the file to read from, because `input.chunks` has been started.
 */
export async function detectFormat(
  input: DataFile,
  { hasKeyOption }: { hasKeyOption: boolean },
): Promise<{ readonly format: FileFormat; readonly file: DataFile }> {
  const isJson = /^\s*[[{]/.test(input.first.toString('utf8', 0, HEAD_BYTES))
  const { first, chunks } = await peek(input.chunks, (bytes, chunk) =>
    // JSON lines from a slow pipe are stored as they come, so one line must be enough.
    isJson ? chunk.includes('\n') || bytes > DOCUMENT_BYTES_MAX : bytes >= HEAD_BYTES,
  )
  const file = { ...input, first, chunks }
  return { format: formatOf(file, hasKeyOption), file }
}

function formatOf({ name, extension, first }: DataFile, hasKeyOption: boolean): FileFormat {
  const head = first.toString().trimStart() // this also drops a byte-order mark
  const isNamedTable = extension === '.csv' || extension === '.tsv'
  if (isNamedTable && hasKeyOption) return 'table'
  if (head.startsWith('[')) return 'json'
  if (head === '' || extension === '.ndjson' || extension === '.jsonl' || OWN_RECORD.test(head))
    return 'json-lines'
  if (head.startsWith('{')) {
    const [line = ''] = head.split('\n', 1)
    const isOneOfSeveral = /^[^\n]*\}\s*\n\s*\{/.test(head)
    const mayBeRecord = /"(key|keyBase64|error)" *:/.test(line) && isRecordLine(line)
    return isOneOfSeveral || mayBeRecord || (hasKeyOption && line.trimEnd().endsWith('}'))
      ? 'json-lines'
      : 'json'
  }
  if (extension === '.json') return 'json'
  if (hasKeyOption || isNamedTable) return 'table'
  const isEnv =
    /(^|\.)env(\.|$)/i.test(basename(name)) || STARTS_WITH_ASSIGNMENT.test(head.replace(/^\s*#.*/gm, ''))
  return isEnv ? 'env' : 'table'
}

function isRecordLine(line: string): boolean {
  try {
    return line.trim() === INCOMPLETE_EXPORT_LINE || isOwnRecord(JSON.parse(line))
  } catch {
    return false
  }
}
