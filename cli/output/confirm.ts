import { once } from 'node:events'
import { createInterface } from 'node:readline/promises'
import { UsageError } from '../options/parse-values.ts'
import { EXIT_CODE_INTERRUPTED } from './print.ts'

/** Asks the operator to type a word. @throws if the answer differs, or there is no terminal. */
export async function confirmByTyping(word: string, question: string): Promise<void> {
  if (!process.stdin.isTTY) throw new UsageError('there is no terminal to ask for confirmation: give --yes')
  const terminal = createInterface({ input: process.stdin, output: process.stderr })
  terminal.once('SIGINT', () => process.exit(EXIT_CODE_INTERRUPTED))
  const closed = once(terminal, 'close').then(() => '') // Ctrl-D counts as an empty answer
  const typed = await Promise.race([terminal.question(question), closed])
  terminal.close()
  if (typed.trim() !== word) throw new Error('nothing was changed')
}
