/** The page's web server sends something on each stream at least every five seconds. */
const SILENCE_MS_MAX = 8_000

/** Calls back when a stream falls silent. A frozen web server or a broken tunnel causes no other event. */
export function watchForSilence(onSilence: () => void) {
  let timer = setTimeout(onSilence, SILENCE_MS_MAX)
  return {
    heard(): void {
      clearTimeout(timer)
      timer = setTimeout(onSilence, SILENCE_MS_MAX)
    },
    stop: (): void => clearTimeout(timer),
  }
}
