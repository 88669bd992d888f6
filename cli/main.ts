#!/usr/bin/env node
/**
 * Starts the command of a cluster from the bundle, because loading its modules one by one would take most of
 * its time. The other commands run unbundled: they find pages and workers beside their own modules.
 */
import { CLUSTER_COMMANDS, loaderOf } from './cluster-commands.ts'

const first = process.argv[2] ?? ''
if (loaderOf(first, CLUSTER_COMMANDS) !== undefined) {
  await import(new URL('../bundle/bundle-entry.js', import.meta.url).href)
} else {
  const { runCommandLine } = await import('./command-line.ts')
  const { commandsFor } = await import('./commands.ts')
  await runCommandLine(await commandsFor(first))
}
