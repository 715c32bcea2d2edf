import js from "@eslint/js";
import { defineConfig } from "eslint/config";
import ts from "typescript-eslint";

export default defineConfig(
  { ignores: ["dist", "build", "prebuilt", "**/.venv"] },
  js.configs.recommended,
  {
    // The web's globals that scripts and drivers use. They import what only Node.js has.
    files: ["**/*.{js,mjs}"],
    languageOptions: { globals: { AbortController: "readonly", TextDecoder: "readonly", URL: "readonly" } },
  },
  {
    files: ["**/*.ts"],
    extends: [ts.configs.strictTypeChecked],
    languageOptions: { parserOptions: { projectService: true } },
    rules: {
      // With noUncheckedIndexedAccess, an index that is known to be in range needs the assertion.
      "@typescript-eslint/no-non-null-assertion": "off",
      "@typescript-eslint/restrict-template-expressions": ["error", { allowNumber: true }],
      "@typescript-eslint/no-confusing-void-expression": ["error", { ignoreArrowShorthand: true }],
      // The test runner awaits its tests.
      "@typescript-eslint/no-floating-promises": [
        "error",
        { allowForKnownSafeCalls: [{ from: "package", package: "node:test", name: ["test", "describe", "it", "suite"] }] },
      ],
    },
  },
  {
    // The rest of the package must load where only fetch exists.
    files: ["src/**"],
    ignores: ["src/net/node-*.ts", "src/testing.ts", "src/pool.ts", "src/work/context.ts", "src/work/pool/**"],
    rules: {
      "no-restricted-imports": ["error", { patterns: ["node:*"] }],
      "no-restricted-globals": ["error", "Buffer", "process", "setImmediate"],
    },
  },
);
