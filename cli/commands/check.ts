import { CHECKER_MODEL_NAMES } from '../../workbench/sim/checker/formats/ndjson.ts'
import { defineCommand } from '../command.ts'
import { EXPERIMENT_OPTION_GROUP, inHelpGroup } from '../options/option-groups.ts'
import {
  flagOption,
  flagOptionDefaultOn,
  numberOptionWithDefault,
  requiredStringListOption,
  stringOption,
} from '../options/option-kinds.ts'
import { parseDurationMs, UsageError } from '../options/parse-values.ts'

export const checkCommand = defineCommand({
  command: 'check <files..>',
  describe: 'Check a recorded history: is it linearizable?',
  positionals: {
    files: requiredStringListOption('Histories; - is standard input'),
  },
  options: {
    model: {
      choices: CHECKER_MODEL_NAMES,
      describe: 'Model of the store. Default: that of the file or its format',
    },
    ...inHelpGroup(EXPERIMENT_OPTION_GROUP, {
      partition: flagOptionDefaultOn(
        'Check independent keys separately; --no-partition gives the same verdict more slowly',
      ),
    }),
    html: stringOption('Write a page that shows the operations on a time line'),
    timeout: stringOption('Give up after this long: seconds, or 500ms, 10s, 5m. Default: never'),
    memory: numberOptionWithDefault(1024, 'Memory limit in MiB, after which the search gives up'),
    nil: {
      choices: ['absent', 'unknown'] as const,
      default: 'absent' as const,
      describe: 'Meaning of a read that returned nil in Jepsen’s histories; Knossos takes it as unknown',
    },
    json: flagOption('Print one JSON object per file'),
  },
  examples: {
    '$0 check history.ndjson': 'prints the verdict, and explains any violation',
    '$0 check --html wrong.html history.ndjson': 'also writes a page with a timeline',
    '$0 check store/latest/history.edn --json': 'Jepsen’s histories of registers, too',
    'gunzip -c big.ndjson.gz | $0 check --timeout 60 -': 'for a minute at most',
  },
  epilogue: [
    'It recognizes our format (docs/learning/CHECKER.md), and Jepsen’s history.edn, history.txt and jepsen.log.',
    'Exit status 0: linearizable. 1: not. 2: a file cannot be read, or is not a history. 3: unknown, because a limit was reached.',
    'With several files, the worst one decides: 1, then 2, then 3.',
  ].join('\n'),
  handler: async ({ files, model, partition, html, timeout, memory, nil, json }) => {
    if (html !== undefined && files.length > 1)
      throw new UsageError('--html shows one history: name one file')
    if (!(memory >= 1)) throw new UsageError('--memory: use a number of MiB from 1 on')
    const { checkHistoryFiles } = await import('../check/check-files.ts')
    process.exitCode = await checkHistoryFiles(files, {
      model: model ?? null,
      partition,
      html: html ?? null,
      timeoutMs: timeout === undefined ? null : parseTimeoutMs(timeout),
      cacheBytesMax: memory * 1024 ** 2,
      nil,
      json,
    })
  },
})

/** Returns the timeout in milliseconds. A number without a unit means seconds. */
function parseTimeoutMs(text: string): number {
  return parseDurationMs(/^\d+(\.\d+)?$/.test(text) ? `${text}s` : text, '--timeout')
}
