/** Kinds of options and positional arguments, as yargs takes them. */

/** An option that is on or off, and off by default. */
export const flagOption = (describe: string) => ({ type: 'boolean', default: false, describe }) as const

/** An option that is on unless it is given as `--no-<name>`. */
export const flagOptionDefaultOn = (describe: string) =>
  ({ type: 'boolean', default: true, describe }) as const

/** A string option. It is `undefined` if it is not given. */
export const stringOption = (describe: string) => ({ type: 'string', requiresArg: true, describe }) as const

/** A string option that may be given several times. It is `undefined` if it is not given. */
export const repeatableOption = (describe: string) =>
  ({ ...stringOption(describe), array: true, nargs: 1 }) as const

/** A string option with a default. */
export const stringOptionWithDefault = (value: string, describe: string) =>
  ({ type: 'string', requiresArg: true, default: value, describe }) as const

/** A number option. It is `undefined` if it is not given. */
export const numberOption = (describe: string) => ({ type: 'number', requiresArg: true, describe }) as const

/** A number option with a default. */
export const numberOptionWithDefault = (value: number, describe: string) =>
  ({ type: 'number', requiresArg: true, default: value, describe }) as const

/** A string that must be given. */
export const requiredStringOption = (describe: string) =>
  ({ type: 'string', requiresArg: true, demandOption: true, describe }) as const

/** A list of strings, of which at least one must be given. */
export const requiredStringListOption = (describe: string) =>
  ({ type: 'string', array: true, demandOption: true, describe }) as const
