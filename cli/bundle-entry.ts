/** Runs the command that the command line names. scripts/bundle-commands.mjs bundles this program. */
import { asksForHelpOverview, hasFalseHelpFlag, loadCommands } from './commands.ts'
import { treatUncaughtErrorAsFailure } from './output/exit-status.ts'
import { exitOnOutputError } from './output/print.ts'

// Do not use a top-level `await`: the command's chunk may import this chunk, which would deadlock.
void run(process.argv.slice(2))

async function run(words: readonly string[]): Promise<void> {
  exitOnOutputError()
  treatUncaughtErrorAsFailure()
  if (asksForHelpOverview(words)) {
    const { formatHelpOverview } = await import('./overview.ts')
    console.log(formatHelpOverview())
  } else {
    const { refuseCommandLine, runCommandLine } = await import('./command-line.ts')
    const args = words[0] === 'help' ? [...words.slice(1), '--help'] : words
    const commands = await loadCommands(args[0] ?? '')
    if (hasFalseHelpFlag(args))
      await refuseCommandLine(args, commands, '-h shows the help, and takes no value.')
    await runCommandLine(args, commands)
  }
}
