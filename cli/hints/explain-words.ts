/** Explains a command line that has unknown words: those of other tools, and typing errors. */
import { listOf } from '../../runtime/list-text.ts'
import type { Command } from '../command.ts'
import { wordsBeforeDashes } from '../options/dash-arguments.ts'
import { FOREIGN_WORDS, hintForRedisCommand } from './foreign-words.ts'

/** A command line, divided into the words that we know and those that we do not. */
interface ParsedWords {
  /** The command and its subcommands. It is empty if the command is unknown. */
  readonly path: readonly Command[]
  /** The words after the command's last argument. If the command is unknown, all words from its name on. */
  readonly unknownWords: readonly string[]
  /** The options that the command does not have, as they were typed, but without their values. */
  readonly unknownOptions: readonly string[]
  /** Whether the command follows an option directly, so that yargs takes it for the value of that option. */
  readonly isCommandAfterOption: boolean
}

/** Returns what is wrong and what to type instead, or null if the message of yargs is good enough. */
export async function explainUnknownWords(
  words: readonly string[],
  commands: readonly Command[],
): Promise<string | null> {
  const parsed = parseWords(wordsBeforeDashes(words), commands)
  const { path, unknownWords, unknownOptions } = parsed
  const [first] = unknownWords
  const parent = path.at(-1)
  const choices = parent?.subcommands ?? commands
  const { hints, explained } = findHints(parsed)
  const isCommandUnknown = first !== undefined && choices.length > 0
  if (isCommandUnknown && !explained.has(first.toLowerCase()))
    hints.unshift(...(await guessCommand(first, parent, choices)))
  if (unknownOptions.some((option) => isLongWithOneDash(option) && !explained.has(withTwoDashes(option))))
    hints.push('An option begins with two dashes. Put -- before a key or a value that begins with a dash.')
  if (hints.length === 0 && !isCommandUnknown)
    return parsed.isCommandAfterOption ? 'Give the options after the command.' : null

  const name = ['catenary', ...path.map(({ names }) => names[0])].join(' ')
  if (isCommandUnknown) return [`${name} has no command ${JSON.stringify(first)}.`, ...hints].join('\n')
  // A word that no hint explains is not repeated, because it may be a password.
  const refused = [...unknownOptions, ...unknownWords.filter((word) => explained.has(word.toLowerCase()))]
  return [`${name} does not take ${listOf(refused, 'or')}.`, ...hints].join('\n')
}

function parseWords(words: readonly string[], commands: readonly Command[]): ParsedWords {
  const isCommandName = (word: string) =>
    findCommand(word, commands) !== undefined ||
    FOREIGN_WORDS.some(({ typed }) => typed.some((entry) => entry.split(' ')[0] === word.toLowerCase()))
  // A word after an option is probably its value, unless it is the first word that names a command.
  const commandIndex = words.findIndex((word) => !isOption(word) && isCommandName(word))
  const followsOption = (i: number) => isOption(words[i - 1] ?? '') && !words[i - 1]?.includes('=')
  const rest = words.filter((word, i) => !isOption(word) && (i === commandIndex || !followsOption(i)))

  const path: Command[] = []
  for (let next = findCommand(rest[0], commands); next !== undefined;) {
    path.push(next)
    rest.shift()
    next = findCommand(rest[0], next.subcommands)
  }
  const command = commandThatRuns(path)
  const knownOptions = ['config', 'help', 'version', ...(command?.optionNames ?? [])]
  const isKnownOption = (option: string) => knownOptions.includes(option.replace(/^--?(no-)?/, ''))
  const surplus = rest.slice(command?.argumentsMax ?? 0)
  // `backup FILE` is valid, but the first word of `backup save FILE` was meant as a subcommand.
  const isSubcommandUnknown = surplus.length > 0 && command !== path.at(-1)
  return {
    path,
    isCommandAfterOption: followsOption(commandIndex),
    unknownWords: isSubcommandUnknown ? rest : surplus,
    unknownOptions: words
      .filter(isOption)
      .map((word) => word.replace(/=.*/s, ''))
      .filter((option) => isLongWithOneDash(option) || !isKnownOption(option)),
  }
}

/** Returns the hints for a command line, and the words that they explain. */
function findHints({ path, unknownWords, unknownOptions }: ParsedWords) {
  const words = [...path.map(({ names }) => names[0]), ...unknownWords.map((word) => word.toLowerCase())]
  const options = unknownOptions.map(withTwoDashes)
  // A hint that matches an option alone is meant for client commands, which all have `--url`. It would
  // mislead the user of `catenary server`.
  const isClientCommand = commandThatRuns(path)?.optionNames.includes('url') ?? true
  const matches = FOREIGN_WORDS.flatMap(({ typed, hint }) =>
    typed.map((entry) => ({ parts: entry.split(' '), hint })),
  ).filter(({ parts: [first = '', ...others] }) => {
    const hasFirst = isOption(first) ? isClientCommand && options.includes(first) : first === words[0]
    return hasFirst && others.every((part) => options.includes(part) || words.includes(part, 1))
  })
  // The most specific match wins: `snapshot restore` replaces `snapshot`.
  const best = matches.filter(
    ({ parts }) =>
      !matches.some(
        (other) => other.parts.length > parts.length && parts.every((part) => other.parts.includes(part)),
      ),
  )
  return {
    hints: [...new Set(best.map(({ hint }) => hint))],
    explained: new Set(best.flatMap(({ parts }) => parts)),
  }
}

/** Returns a hint for an unknown command, such as a command with a similar name, or no hint. */
async function guessCommand(
  typed: string,
  parent: Command | undefined,
  choices: readonly Command[],
): Promise<string[]> {
  const word = typed.toLowerCase()
  if (findCommand(word, choices) !== undefined) return [`Did you mean ${word}?`]
  if (parent === undefined) {
    const { REDIS_COMMANDS_BY_NAME } = await import('../../server/redis/registry.ts')
    if (REDIS_COMMANDS_BY_NAME.has(word)) return [hintForRedisCommand(word)]
  }
  const similar = choices.flatMap(({ names }) => names.filter((name) => isTypingError(word, name)))
  if (similar.length > 0) return [`Did you mean ${listOf(similar, 'or')}?`]
  const mainNames = choices.map(({ names }) => names[0])
  return parent === undefined ? [] : [`Use ${listOf(mainNames, 'or')}.`]
}

/**
 * Whether one wrong, missing or extra letter, or two swapped ones, turn `name` into `word`. Except in a swap,
 * the first letter must be right, because another one usually makes another word, as in `stop` and `top`.
 */
function isTypingError(word: string, name: string): boolean {
  const firstDifference = [...word].findIndex((letter, i) => letter !== name[i])
  if (firstDifference === -1) return name.length === word.length + 1
  const [typed, meant] = [word.slice(firstDifference), name.slice(firstDifference)]
  const isSwap = typed === `${meant[1]}${meant[0]}${meant.slice(2)}`
  const isOneLetter =
    typed.slice(1) === meant.slice(1) || typed.slice(1) === meant || typed === meant.slice(1)
  return isSwap || (isOneLetter && firstDifference > 0)
}

const findCommand = (word: string | undefined, commands: readonly Command[]): Command | undefined =>
  commands.find(({ names }) => names.some((name) => name === word))

/** Returns the last command of a path, or its default subcommand, which yargs names `$0`, if it has one. */
function commandThatRuns(path: readonly Command[]): Command | undefined {
  const last = path.at(-1)
  return findCommand('$0', last?.subcommands ?? []) ?? last
}

const isOption = (word: string): boolean => /^--?[a-z]/i.test(word)

const isLongWithOneDash = (option: string): boolean => /^-[^-]./.test(option)

/** Turns an option of Consul, such as `-recurse`, into the form that `FOREIGN_WORDS` has. */
const withTwoDashes = (option: string): string => (isLongWithOneDash(option) ? `-${option}` : option)
