#!/usr/bin/env node
import { createRequire } from 'node:module'

/** The commands of short-commands.ts. */
const SHORT = ['get', 'put', 'delete', 'del', 'incr', 'cas', 'scan']
/** The commands of process-commands.ts. */
const PROCESSES = ['server', 'coordinator', 'manager']

const first = process.argv[2] ?? ''
const require = createRequire(import.meta.url)
if (SHORT.includes(first)) require('./short-commands.cjs')
else if (PROCESSES.includes(first)) await import(new URL('./process-commands.mjs', import.meta.url).href)
else if (Object.hasOwn((await import('./operator-loaders.ts')).OPERATOR_LOADERS, first))
  require('./operator-commands.cjs')
else {
  const [{ runCommandLine }, { commandsFor }] = await Promise.all([
    import('./command-line.ts'),
    import('./commands.ts'),
  ])
  await runCommandLine(await commandsFor(first))
}
