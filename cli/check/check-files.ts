import { readFile } from 'node:fs/promises'
import { basename } from 'node:path'
import { buffer as bytesOf } from 'node:stream/consumers'
import { decodeUserText } from '../../protocol/user-text.ts'
import { checkLinearizability } from '../../workbench/sim/checker/check.ts'
import { HistoryError, type ParsedHistory } from '../../workbench/sim/checker/formats/history.ts'
import type { JepsenNilReadMeaning } from '../../workbench/sim/checker/formats/jepsen.ts'
import { parseHistoryInAnyFormat } from '../../workbench/sim/checker/formats/parse-history.ts'
import type { CheckerModelName } from '../../workbench/sim/checker/operations.ts'
import type {
  LinearizabilityConclusion,
  LinearizabilityVerdict,
} from '../../workbench/sim/checker/verdict.ts'
import { renderVerdictPage } from '../../workbench/sim/verdict-page/render.ts'
import { writeOutputFile } from '../output/output-file.ts'
import { printJson, printToStderr, printToStdout } from '../output/print.ts'
import { SearchProgress } from './search-progress.ts'
import { formatVerdictLines, verdictToJson } from './verdict-text.ts'

interface CheckFilesOptions {
  /** The consistency model to check the histories against, or null to use the model that each file names. */
  readonly model: CheckerModelName | null
  /** Whether independent keys are checked separately, which is faster. */
  readonly partition: boolean
  /** The path of a page to write, which shows the operations on a time line, or null for no page. */
  readonly html: string | null
  readonly timeoutMs: number | null
  readonly cacheBytesMax: number
  readonly nil: JepsenNilReadMeaning
  readonly json: boolean
}

const EXIT_STATUS: Readonly<Record<LinearizabilityConclusion | 'unreadable', number>> = {
  linearizable: 0,
  'not-linearizable': 1,
  unreadable: 2,
  unknown: 3,
}
/** Exit statuses, worst first. The command exits with the worst status of any file. */
const WORST_FIRST = [
  EXIT_STATUS['not-linearizable'],
  EXIT_STATUS.unreadable,
  EXIT_STATUS.unknown,
  EXIT_STATUS.linearizable,
]

/** Checks each file and prints the result. Returns the exit status. */
export async function checkHistoryFiles(
  files: readonly string[],
  options: CheckFilesOptions,
): Promise<number> {
  const statuses = new Set<number>()
  for (const file of files) statuses.add(EXIT_STATUS[await checkFile(file, options)])
  return WORST_FIRST.find((status) => statuses.has(status)) ?? EXIT_STATUS.linearizable
}

async function checkFile(
  file: string,
  options: CheckFilesOptions,
): Promise<LinearizabilityConclusion | 'unreadable'> {
  const name = file === '-' ? 'standard input' : file
  let history: ParsedHistory
  try {
    history = parseHistoryInAnyFormat(await readFileOrStdin(file), options.nil)
    refuseOtherModel(history.model, options.model)
  } catch (error) {
    printToStderr(`catenary: ${name}: ${whyUnreadable(error)}`)
    return 'unreadable'
  }
  if (history.isTruncated)
    printToStderr(`${name}: the last line is cut off and was left out: the recording ended early`)
  const startMs = performance.now()
  const verdict = checkHistory(history, options)
  const seconds = (performance.now() - startMs) / 1000
  if (options.json) printJson(verdictToJson(name, verdict, history.nilReads, seconds))
  else for (const line of formatVerdictLines(name, verdict, history.nilReads, seconds)) printToStdout(line)
  if (options.html !== null) writePage(options.html, name, verdict, history)
  return verdict.conclusion
}

/** Decodes all bytes at once, because only then does a text that is too long fail with an error code. */
async function readFileOrStdin(file: string): Promise<string> {
  return decodeUserText(await (file === '-' ? bytesOf(process.stdin) : readFile(file)))
}

function checkHistory(history: ParsedHistory, options: CheckFilesOptions): LinearizabilityVerdict {
  const progress = new SearchProgress()
  const deadlineMs = options.timeoutMs === null ? null : performance.now() + options.timeoutMs
  try {
    return checkLinearizability(history.operations, {
      model: options.model ?? history.model,
      partition: options.partition,
      initial: history.initial,
      limits: {
        cacheBytesMax: options.cacheBytesMax,
        progress: (update) => progress.show(update),
        ...(deadlineMs === null ? {} : { expired: () => performance.now() > deadlineMs }),
      },
    })
  } finally {
    progress.clear()
  }
}

function writePage(
  path: string,
  name: string,
  verdict: LinearizabilityVerdict,
  history: ParsedHistory,
): void {
  const about = Object.entries(history.about).map(([key, value]) => `${key} ${value}`)
  const source = about.length === 0 ? {} : { source: about.join(', ') }
  writeOutputFile(path, renderVerdictPage(verdict, { title: basename(name), ...source }), {
    content: 'the page',
  })
  printToStderr(`wrote ${path}`)
}

/**
 * Refuses to check a history against a model other than the one in its file. The models `key-value`
 * and `transactions` are an exception: each is accepted in place of the other.
 */
function refuseOtherModel(fileModel: CheckerModelName, requestedModel: CheckerModelName | null): void {
  if (requestedModel === null || requestedModel === fileModel) return
  const hasKeys = (model: CheckerModelName) => model === 'key-value' || model === 'transactions'
  if (hasKeys(requestedModel) && hasKeys(fileModel)) return
  throw new Error(
    `its operations are those of the model ${fileModel}, which cannot be checked as ${requestedModel}`,
  )
}

function whyUnreadable(error: unknown): string {
  if (!(error instanceof Error)) return String(error)
  if (error instanceof HistoryError) return error.message
  switch ((error as NodeJS.ErrnoException).code) {
    case 'ENOENT':
      return 'there is no such file'
    case 'EISDIR':
      return 'is a directory: name the files in it'
    case 'EACCES':
      return 'permission denied'
    case 'ERR_STRING_TOO_LONG':
    case 'ERR_FS_FILE_TOO_LARGE':
      return 'is too large: the limit is half a gigabyte'
    default:
      return error.message
  }
}
