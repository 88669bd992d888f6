/** Runs the command that the command line names. scripts/bundle-commands.mjs bundles this program. */
import { asksForHelpOverview, loadCommands } from './commands.ts'

// Do not use a top-level `await`: the command's chunk may import this chunk, which would deadlock.
void run(process.argv.slice(2))

async function run(words: readonly string[]): Promise<void> {
  if (asksForHelpOverview(words)) {
    const { formatHelpOverview } = await import('./overview.ts')
    console.log(formatHelpOverview())
  } else {
    const { runCommandLine } = await import('./command-line.ts')
    const args = words[0] === 'help' ? [...words.slice(1), '--help'] : words
    await runCommandLine(args, await loadCommands(args[0] ?? ''))
  }
}
