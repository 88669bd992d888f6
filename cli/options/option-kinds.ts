/** Kinds of options and positional arguments, as yargs takes them. */

/** An option that is on or off, and off by default. */
export const flagOption = (describe: string) => ({ type: 'boolean', default: false, describe }) as const

/** An option that is on unless it is given as `--no-<name>`. */
export const flagOptionDefaultOn = (describe: string) =>
  ({ type: 'boolean', default: true, describe }) as const

/** A string option. It is `undefined` if it is not given. */
export const stringOption = (describe: string) => ({ type: 'string', requiresArg: true, describe }) as const

/** A string option with a default. */
export const stringOptionWithDefault = (value: string, describe: string) =>
  ({ type: 'string', default: value, describe }) as const

/** An option with a number; `undefined` if it is not given. */
export const numberOption = (describe: string) => ({ type: 'number', describe }) as const

export const numberOptionWithDefault = (value: number, describe: string) =>
  ({ type: 'number', default: value, describe }) as const

export const requiredStringOption = (describe: string) =>
  ({ type: 'string', demandOption: true, describe }) as const

/** One or more strings. */
export const requiredStringListOption = (describe: string) =>
  ({ type: 'string', array: true, demandOption: true, describe }) as const
