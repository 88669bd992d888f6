import type { PageState } from '../run/page.ts'

/** The font size in the figure at the normal scale, in pixels. */
export const FONT_SIZE_PX = 14
/** A window that is narrower than this is assumed to be on a phone. */
const PHONE_BELOW = 580

/**
 * Returns the scale of the text and the figure. In lecture mode, and when the page is embedded in another
 * site, it is the largest scale at which a tutorial scenario fits into the window. The view of a real cluster
 * needs more space, so it has its own scale.
 */
export function figureFontScale({ lecture, embed, route }: PageState): number {
  if ((!lecture && !embed) || innerWidth < PHONE_BELOW) return 1
  const share = Math.min(innerWidth / 1920, innerHeight / 1080)
  return route.type === 'live' ? Math.max(1, 1.5 * share) : Math.max(0.75, 2 * share)
}
