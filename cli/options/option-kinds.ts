/** Kinds of options and positional arguments, as yargs takes them. */

/** An option that is on or off, and off by default. */
export const flag = (describe: string) => ({ type: 'boolean', default: false, describe }) as const

/** An option that is on unless it is given as `--no-<name>`. */
export const flagOn = (describe: string) => ({ type: 'boolean', default: true, describe }) as const

/** A string option. It is `undefined` if it is not given. */
export const text = (describe: string) => ({ type: 'string', requiresArg: true, describe }) as const

/** A string option with a default. */
export const textOr = (value: string, describe: string) =>
  ({ type: 'string', default: value, describe }) as const

/** An option with a number; `undefined` if it is not given. */
export const number = (describe: string) => ({ type: 'number', describe }) as const

export const numberOr = (value: number, describe: string) =>
  ({ type: 'number', default: value, describe }) as const

export const required = (describe: string) => ({ type: 'string', demandOption: true, describe }) as const

/** One or more strings. */
export const several = (describe: string) =>
  ({ type: 'string', array: true, demandOption: true, describe }) as const
