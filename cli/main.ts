#!/usr/bin/env node
/**
 * The entry point. Cluster commands run from the bundle, because loading their modules one by one would take
 * most of their run time. The other commands run unbundled, because they look for pages and workers next to
 * their own modules.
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
