/** Returns the last join token in the output of a command, or an empty string if there is none. */
export const joinTokenIn = (output: string): string => output.match(/cat1_[\w-]+/g)?.at(-1) ?? ''
