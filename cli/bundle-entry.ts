/** Runs the command that the command line names. scripts/bundle-commands.mjs bundles this program. */
import { asksForOverview, commandsFor } from './commands.ts'

// Do not use a top-level `await`: the command's chunk may import this chunk, which would deadlock.
void run(process.argv.slice(2))

async function run(words: readonly string[]): Promise<void> {
  if (asksForOverview(words)) {
    const { overview } = await import('./overview.ts')
    console.log(overview())
  } else {
    const { runCommandLine } = await import('./command-line.ts')
    await runCommandLine(await commandsFor(words[0] ?? ''))
  }
}
