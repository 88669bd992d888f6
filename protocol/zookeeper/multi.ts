import {
  defineRecordLayout,
  type JuteCustomFieldType,
  JuteError,
  type JuteReader,
  type JuteWriter,
  type RecordLayout,
  type RecordOfLayout,
  readRecord,
  writeRecord,
  writeUntypedRecord,
} from './jute.ts'
import {
  CHILDREN_RESPONSE,
  CREATE_REQUEST,
  CREATE_TTL_REQUEST,
  DATA_RESPONSE,
  EMPTY_RECORD,
  PATH_AND_STAT,
  PATH_AND_VERSION,
  PATH_AND_WATCH_FLAG,
  PATH_RECORD,
  SET_DATA_REQUEST,
  STAT_RESPONSE,
} from './records.ts'

/**
 * The operations that a `multi` (ZooKeeper's transaction) may contain. `code` identifies an operation in the
 * request, and `resultCode` in the reply. All creates that return the znode's metadata share the result code
 * 15.
 */
export const MULTI_OPS = {
  create: { code: 1, request: CREATE_REQUEST, resultCode: 1, result: PATH_RECORD },
  create2: { code: 15, request: CREATE_REQUEST, resultCode: 15, result: PATH_AND_STAT },
  delete: { code: 2, request: PATH_AND_VERSION, resultCode: 2, result: EMPTY_RECORD },
  setData: { code: 5, request: SET_DATA_REQUEST, resultCode: 5, result: STAT_RESPONSE },
  check: { code: 13, request: PATH_AND_VERSION, resultCode: 13, result: EMPTY_RECORD },
  createContainer: { code: 19, request: CREATE_REQUEST, resultCode: 15, result: PATH_AND_STAT },
  createTTL: { code: 21, request: CREATE_TTL_REQUEST, resultCode: 15, result: PATH_AND_STAT },
} as const satisfies MultiTable

/**
 * The operations that a `multiRead` (a batch of reads) may contain. A request that mixes them with the write
 * operations of a `multi` is malformed.
 */
const MULTI_READ_OPS = {
  getData: { code: 4, request: PATH_AND_WATCH_FLAG, resultCode: 4, result: DATA_RESPONSE },
  getChildren: { code: 8, request: PATH_AND_WATCH_FLAG, resultCode: 8, result: CHILDREN_RESPONSE },
} as const satisfies MultiTable

interface MultiRow {
  readonly code: number
  readonly request: RecordLayout
  readonly resultCode: number
  readonly result: RecordLayout
}
type MultiTable = Readonly<Record<string, MultiRow>>
type OpIn<Table extends MultiTable> = {
  [N in keyof Table]: { readonly type: N } & RecordOfLayout<Table[N]['request']>
}[keyof Table]
type ResultIn<Table extends MultiTable> = {
  [N in keyof Table]: { readonly type: N } & RecordOfLayout<Table[N]['result']>
}[keyof Table]

export type MultiOp = OpIn<typeof MULTI_OPS>

/**
 * One result of a failed multi. `err` is 0 for operations before the failed one, the error code for the
 * failed one, and RuntimeInconsistency for those after it.
 */
type MultiErrorResult = { readonly type: 'error'; readonly err: number }
export type MultiResult = ResultIn<typeof MULTI_OPS> | MultiErrorResult
/**
 * The result of one read in a `multiRead` request. Each read succeeds or fails independently of the others.
 */
export type MultiReadResult = ResultIn<typeof MULTI_READ_OPS> | MultiErrorResult

const MULTI_HEADER = defineRecordLayout('MultiHeader', [
  ['type', 'int'],
  ['done', 'bool'],
  ['err', 'int'],
])
const ERROR_RESULT = defineRecordLayout('ErrorResult', [['err', 'int']])
const ERROR_RESULT_CODE = -1
/** The value that ZooKeeper writes into the unused fields of a header. */
const UNUSED_FIELD = -1
const TERMINATOR = { type: UNUSED_FIELD, done: true, err: UNUSED_FIELD }

function opsField<Table extends MultiTable>(table: Table): JuteCustomFieldType<readonly OpIn<Table>[]> {
  const names = new Map<number, string>(Object.entries(table).map(([name, { code }]) => [code, name]))
  return {
    read: (reader) =>
      readUntilDone(reader, (code) => {
        const type = names.get(code) ?? ''
        const row = table[type]
        if (row === undefined) throw new JuteError(`no such operation in a multi: ${code}`)
        return { type, ...readRecord(reader, row.request) } as OpIn<Table>
      }),
    write(writer, ops) {
      for (const op of ops) {
        const row = table[op.type] as MultiRow
        writeRecord(writer, MULTI_HEADER, { type: row.code, done: false, err: UNUSED_FIELD })
        writeUntypedRecord(writer, row.request, op)
      }
      writeRecord(writer, MULTI_HEADER, TERMINATOR)
    },
  }
}

/**
 * Encodes and decodes the results of a `multi` transaction. Several operations may share a result code:
 * `create2`, `createContainer` and `createTTL` all reply with 15. A result with code 15 is always decoded as
 * `create2`, because 15 is also the request code of `create2`.
 */
function resultsField<Table extends MultiTable>(
  table: Table,
): JuteCustomFieldType<readonly (ResultIn<Table> | MultiErrorResult)[]> {
  const rows = Object.entries(table).filter(([, { code, resultCode }]) => code === resultCode)
  const names = new Map<number, string>(rows.map(([name, { resultCode }]) => [resultCode, name]))
  return {
    read: (reader) =>
      readUntilDone(reader, (code) => {
        if (code === ERROR_RESULT_CODE) return { type: 'error', ...readRecord(reader, ERROR_RESULT) }
        const type = names.get(code) ?? ''
        const row = table[type]
        if (row === undefined) throw new JuteError(`no such result in a multi: ${code}`)
        return { type, ...readRecord(reader, row.result) } as ResultIn<Table>
      }),
    write(writer, results) {
      for (const result of results) {
        const row = table[result.type] // undefined for an error result
        if (row === undefined) writeError(writer, (result as MultiErrorResult).err)
        else {
          writeRecord(writer, MULTI_HEADER, { type: row.resultCode, done: false, err: 0 })
          writeUntypedRecord(writer, row.result, result)
        }
      }
      writeRecord(writer, MULTI_HEADER, TERMINATOR)
    },
  }
}

function writeError(writer: JuteWriter, err: number): void {
  writeRecord(writer, MULTI_HEADER, { type: ERROR_RESULT_CODE, done: false, err })
  writeRecord(writer, ERROR_RESULT, { err })
}

function readUntilDone<Item>(reader: JuteReader, readItem: (code: number) => Item): readonly Item[] {
  const items: Item[] = []
  for (;;) {
    const header = readRecord(reader, MULTI_HEADER)
    if (header.done) return items
    items.push(readItem(header.type))
  }
}

export const MULTI_REQUEST = defineRecordLayout('MultiRequest', [['ops', opsField(MULTI_OPS)]])
export const MULTI_RESPONSE = defineRecordLayout('MultiResponse', [['results', resultsField(MULTI_OPS)]])
export const MULTI_READ_REQUEST = defineRecordLayout('MultiReadRequest', [['ops', opsField(MULTI_READ_OPS)]])
export const MULTI_READ_RESPONSE = defineRecordLayout('MultiReadResponse', [
  ['results', resultsField(MULTI_READ_OPS)],
])
