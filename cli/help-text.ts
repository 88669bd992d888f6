import type { Argv } from 'yargs'

/** The part of yargs that this module reaches into. Its types do not name it. */
interface Internals {
  getInternalMethods?(): { getUsageInstance(): { cacheHelpMessage(): void } }
}

/**
 * Keeps yargs from laying out the help text of a command after each run of it. It does so in case that the
 * command fails, when we show no help, and it takes a fifth of the CPU time of a short command.
 */
export function layOutHelpOnlyWhenShown(parser: Argv): void {
  const usage = (parser as Internals).getInternalMethods?.().getUsageInstance()
  if (usage !== undefined) usage.cacheHelpMessage = () => {}
}
