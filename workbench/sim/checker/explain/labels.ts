import type {
  HistoryOperation,
  KvInput,
  KvOutput,
  KvVersionedValue,
  KvWriteCondition,
  RegisterInput,
  RegisterOutput,
  ZnodeInput,
  ZnodeOutput,
} from '../operations.ts'
import { escapeUnprintable, formatLabelValue, truncateText } from './text.ts'

type Input = KvInput | RegisterInput | ZnodeInput

const KEY_LENGTH_MAX = 24
const UNKNOWN_INPUT_LENGTH_MAX = 80

/**
 * The short label of an operation in a chart: `get x → 1 (v7)`, `cas x 1→2 ✗`. `?` marks a missing answer.
 */
export function operationLabel(operation: HistoryOperation): string {
  const input = operation.input as Input
  const output = operation.output
  switch (input.f) {
    case 'read':
      return 'path' in input ? znodeLabel(input, output) : `read → ${registerAnswer(output)}`
    case 'write':
      return `write ${formatLabelValue(input.value)}${missingAnswerText(output)}`
    case 'get':
    case 'put':
    case 'append':
    case 'delete':
    case 'increment':
    case 'multi-get':
    case 'txn':
      return keyValueLabel(input, output as KvOutput | null)
    case 'cas':
      if ('key' in input) return keyValueLabel(input, output as KvOutput | null)
      return `cas ${formatLabelValue(input.expect)}→${formatLabelValue(input.value)}${outcomeText(output)}`
    case 'create':
    case 'set':
    case 'remove':
    case 'children':
    case 'sync':
      return znodeLabel(input, output)
    default:
      return truncateText(
        escapeUnprintable(JSON.stringify(operation.input) ?? 'unnamed'),
        UNKNOWN_INPUT_LENGTH_MAX,
      )
  }
}

function keyValueLabel(input: KvInput, output: KvOutput | null): string {
  const answer: KvOutput = output ?? {}
  const suffix = output === null ? ' → ?' : versionText(answer.version)
  switch (input.f) {
    case 'get':
      return `get ${keyText(input.key)} → ${output === null ? '?' : versionedText(answer.found ?? null)}`
    case 'put':
      return `put ${keyText(input.key)}=${formatLabelValue(input.value)}${suffix}`
    case 'append':
      return `append ${keyText(input.key)}+=${formatLabelValue(input.value)}${suffix}`
    case 'delete':
      return `delete ${keyText(input.key)}${suffix}`
    case 'increment': {
      const sum = answer.number === undefined ? '' : ` → ${answer.number}`
      return `increment ${keyText(input.key)} by ${input.by}${sum}${suffix}`
    }
    case 'cas':
      return `cas ${keyText(input.key)} ${expectText(input.expect)}→${formatLabelValue(input.value)}${outcomeText(output)}${versionText(answer.version)}`
    case 'multi-get':
      return `get ${keyList(input.keys, answer.values)}${missingAnswerText(output)}`
    case 'txn':
      return transactionLabel(input, output, answer.reads)
  }
}

function transactionLabel(
  input: Extract<KvInput, { f: 'txn' }>,
  output: KvOutput | null,
  reads: readonly (KvVersionedValue | null)[] | undefined,
): string {
  const compares = input.compares
    .map(({ key, expect }) =>
      'version' in expect
        ? `${keyText(key)}@v${expect.version}`
        : `${keyText(key)}=${formatLabelValue(expect.value)}`,
    )
    .join(' ')
  const readsText = input.reads.length === 0 ? '' : `read ${keyList(input.reads, reads)}`
  const writesText = input.writes
    .map(({ key, value }) =>
      value === null ? `delete ${keyText(key)}` : `${keyText(key)}:=${formatLabelValue(value)}`,
    )
    .join(' ')
  const actions = [readsText, writesText].filter((part) => part !== '').join('; ')
  return `txn ${compares === '' ? '' : `if ${compares}: `}${actions}${outcomeText(output)}`
}

function keyList(keys: readonly string[], values: readonly (KvVersionedValue | null)[] | undefined): string {
  return keys
    .map((key, i) =>
      values === undefined ? keyText(key) : `${keyText(key)}→${versionedText(values[i] ?? null)}`,
    )
    .join(', ')
}

function znodeLabel(input: ZnodeInput, output: unknown): string {
  const answer = output as ZnodeOutput | null
  const path = 'path' in input ? ` ${formatLabelValue(input.path)}` : ''
  const data = 'data' in input ? `=${formatLabelValue(input.data)}` : ''
  // A write with the version -1 is unconditional.
  const condition = 'version' in input && input.version >= 0 ? ` @v${input.version}` : ''
  return `${input.f}${path}${data}${condition}${znodeAnswer(answer)}`
}

function znodeAnswer(answer: ZnodeOutput | null): string {
  if (answer === null) return ' → ?'
  if (answer.error !== null) return ` ✗ ${answer.error}`
  if (answer.children !== undefined)
    return ` → ${answer.children.map((child) => formatLabelValue(child)).join(', ') || 'none'}`
  if (answer.data !== undefined) return ` → ${formatLabelValue(answer.data)}${versionText(answer.version)}`
  return versionText(answer.version)
}

function registerAnswer(output: unknown): string {
  if (output === null) return '?'
  return formatLabelValue((output as RegisterOutput).value ?? null)
}

/** Returns the part of a chart label that shows whether a conditional operation succeeded. */
function outcomeText(output: unknown): string {
  if (output === null) return ' → ?'
  const answer = output as KvOutput
  return (answer.matched ?? answer.applied) === false ? ' ✗' : ' ✓'
}

function expectText(expect: KvWriteCondition): string {
  return 'version' in expect ? `v${expect.version}` : formatLabelValue(expect.value)
}

function missingAnswerText(output: unknown): string {
  return output === null ? ' → ?' : ''
}

function versionedText(found: KvVersionedValue | null): string {
  return found === null ? 'absent' : `${formatLabelValue(found.value)}${versionText(found.version)}`
}

function versionText(version: number | undefined): string {
  return version === undefined ? '' : ` (v${version})`
}

function keyText(key: string): string {
  return formatLabelValue(key, KEY_LENGTH_MAX)
}
