import type { EffectiveTheme, PageStore, Theme } from './page-store.ts'

const PREFERS_DARK = matchMedia('(prefers-color-scheme: dark)')

const effectiveThemeOf = (theme: Theme): EffectiveTheme => {
  if (theme !== 'system') return theme
  return PREFERS_DARK.matches ? 'dark' : 'light'
}

/**
 * Changes the theme. It updates the CSS first and the page's state second, because the state change makes
 * drawings read their colours from the CSS.
 */
export function setTheme(page: PageStore, theme: Theme): void {
  const effectiveTheme = effectiveThemeOf(theme)
  document.documentElement.dataset['theme'] = effectiveTheme
  page.set({ theme, effectiveTheme })
}

/** Sets the theme at the start, and whenever the system's theme changes. */
export function followSystemTheme(page: PageStore): void {
  const follow = () => setTheme(page, page.state.theme)
  PREFERS_DARK.addEventListener('change', follow)
  follow()
}
