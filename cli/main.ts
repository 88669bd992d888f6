#!/usr/bin/env node
/**
 * The entry point of `catenary`. The commands that run or use a cluster are loaded from one prebuilt bundle,
 * because loading their modules one by one would take most of their run time. The other commands are not
 * bundled, because they look for web pages and worker scripts next to their own source files.
 */
import { CLUSTER_COMMANDS, loaderOf } from './cluster-commands.ts'

const first = process.argv[2] ?? ''
if (loaderOf(first, CLUSTER_COMMANDS) !== undefined) {
  await import(new URL('../bundle/bundle-entry.js', import.meta.url).href)
} else {
  const { asksForOverview, commandsFor } = await import('./commands.ts')
  if (asksForOverview(process.argv.slice(2))) {
    const { overview } = await import('./overview.ts')
    console.log(overview())
  } else {
    const { runCommandLine } = await import('./command-line.ts')
    await runCommandLine(await commandsFor(first))
  }
}
